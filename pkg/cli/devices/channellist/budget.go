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
	// Divide instead of multiplying, so that a huge count cannot overflow.
	if count > (totalBudget-b.spent)/cost {
		return errTooLarge
	}
	b.spent += count * cost
	return nil
}

// spendOnGaps charges the empty cells that fill up short lines to the width of the table. They cost time although the file does not
// contain them, because the parser reads each column in each line.
func (b *budget) spendOnGaps(all []record) error {
	width := maxWidth(all)
	presentCells := 0
	for _, row := range all {
		presentCells += len(row.cells)
	}
	// Count at least as many lines as columns, because the parser also compares each column with each other column.
	height := max(len(all), width)
	return b.spend(width*height-presentCells, cellCost)
}
