package terminal

import (
	"io"
	"os"

	"golang.org/x/term"
)

// Display describes the device behind the output.
type Display struct {
	// Draws is true for a terminal that can be redrawn.
	Draws bool
	// Colours is true if the terminal shows colours and the user wants them.
	Colours bool
	// Size returns the current size of the terminal.
	Size func() (width, height int)
}

// Width returns the current width of the terminal.
func (d Display) Width() int {
	width, _ := d.Size()
	return width
}

// Size of a terminal that does not report its size.
const (
	DefaultWidth  = 80
	DefaultHeight = 24
)

// displayOf describes a stream. It follows https://no-color.org.
func displayOf(out io.Writer, getenv func(string) string) Display {
	file, ok := out.(*os.File)
	onTerminal := ok && isTerminal(file)
	if !onTerminal || getenv("TERM") == "dumb" {
		return Display{Size: func() (int, int) { return DefaultWidth, DefaultHeight }}
	}
	return Display{
		Draws:   true,
		Colours: getenv("NO_COLOR") == "",
		Size: func() (int, int) {
			width, height, err := term.GetSize(int(file.Fd()))
			if err != nil || min(width, height) <= 0 {
				return DefaultWidth, DefaultHeight
			}
			return width, height
		},
	}
}
