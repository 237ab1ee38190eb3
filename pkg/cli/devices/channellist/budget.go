package channellist

import "errors"

// budget limits time and memory for one list. Each step pays before it works, also for text that it only repeats.
type budget struct{ spent int }

// The costs are roughly in bytes of memory. The budget is enough for 131,000 lines, a million cells, or 8 MiB of text.
const (
	totalBudget = 128 << 20
	lineCost    = 1024
	cellCost    = 128
	// textCost is for each byte in a cell, which many patterns search.
	textCost = 16
	// xmlCost is for each unpacked byte of a workbook, and markupCost for each tag and attribute.
	xmlCost    = 2
	markupCost = 48
)

var errTooLarge = errors.New("the list has too many cells or too much text: save only the channels in a new file")

func (b *budget) spend(count, cost int) error {
	if count > (totalBudget-b.spent)/cost {
		return errTooLarge
	}
	b.spent += count * cost
	return nil
}

// spendOnGaps pays for the cells that short lines lack, because each column is read in each line. Columns are also compared in pairs.
func (b *budget) spendOnGaps(all []record) error {
	width := 0
	cells := 0
	for _, row := range all {
		width = max(width, len(row.cells))
		cells += len(row.cells)
	}
	return b.spend(width*max(len(all), width)-cells, cellCost)
}
