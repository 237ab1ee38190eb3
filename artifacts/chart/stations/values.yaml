# Each station has a name, the endpoint of its level transmitter, and one endpoint for each pump:
#
#   stations:
#   - name: north
#     well: tcp://192.0.2.13:502
#     pumps: [tcp://192.0.2.11:502, tcp://192.0.2.12:502]
stations: []
# MQTT broker of all stations, such as mqtts://broker.example.com:8883. Without it, they publish nothing.
broker: ""
# Key of the Secret fieldplane-device-credentials with the credentials for the broker. By default, the Units connect anonymously.
credentialsKey: ""
