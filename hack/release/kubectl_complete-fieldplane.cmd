@kubectl fieldplane __complete %*
