package channellist

import "errors"

// budget limits time and memory for one list. A small file can describe a huge table, for example with merged cells. So each step charges
// its lines, cells and text to the budget before it works on them, also text that it only repeats.
type budget struct{ spent int }

// The costs are roughly in bytes of memory. The budget is enough for 131,000 lines, a million cells, or 8 MiB of text.
const (
	totalBudget = 128 << 20
	lineCost    = 1024
	cellCost    = 128
	// textCost is for each byte in a cell, which many patterns search.
	textCost = 16
)

var errTooLarge = errors.New("the list has too many cells or too much text: save only the channels in a new file")

// spend charges count items of one cost. It returns errTooLarge if the budget is not enough.
func (b *budget) spend(count, cost int) error {
	if count > (totalBudget-b.spent)/cost {
		return errTooLarge
	}
	b.spent += count * cost
	return nil
}

// spendOnGaps pays for the cells that short lines lack, because each column is read in each line. Columns are also compared in pairs.
func (b *budget) spendOnGaps(all []record) error {
	width := maxWidth(all)
	cells := 0
	for _, row := range all {
		cells += len(row.cells)
	}
	return b.spend(width*max(len(all), width)-cells, cellCost)
}
