package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/atomicfile"
)

// cursor is the number of a record. All selected records up to it are printed.
type cursor struct {
	// file keeps the number between two runs of the plugin. It is optional.
	file   string
	number uint64
	// set is false before the first record.
	set bool
}

// openCursor returns the cursor of the flags --after and --cursor-file. A missing file is the first run.
func openCursor(after, file string) (*cursor, error) {
	source := "--after"
	switch {
	case after != "" && file != "":
		return nil, frontend.NewError("--after cannot be used with --cursor-file", "Write the number into the file, and remove --after.")
	case file != "":
		content, err := terminal.ReadText(file, nil, 1)
		if errors.Is(err, fs.ErrNotExist) {
			return &cursor{file: file}, nil
		}
		if err != nil {
			return nil, frontend.NewError("cannot read --cursor-file: "+err.Error(), "Name a file that you may read and write.")
		}
		source = file
		after = strings.TrimSpace(string(content))
	case after == "":
		return &cursor{}, nil
	}
	number, err := strconv.ParseUint(after, 10, 64)
	if err != nil {
		return nil, frontend.NewError(fmt.Sprintf("%s: %.40q is not a record number", source, after),
			"Use the number of the last record that you have. -o wide, csv and json show it.")
	}
	return &cursor{file: file, number: number, set: true}, nil
}

// String returns the number, or "" before the first record.
func (c *cursor) String() string {
	if !c.set {
		return ""
	}
	return strconv.FormatUint(c.number, 10)
}

// advance moves the cursor forward to a resource version, and saves it.
func (c *cursor) advance(resourceVersion string) error {
	number, err := strconv.ParseUint(resourceVersion, 10, 64)
	alreadyPassed := c.set && number <= c.number
	if err != nil || alreadyPassed {
		// Keep the cursor where it is. That is safe even for an unreadable version: a record may be repeated, but none is skipped.
		return nil
	}
	c.number = number
	c.set = true
	if c.file == "" {
		return nil
	}
	options := atomicfile.Options{Suffix: ".new", Mode: 0o666, SyncFile: true}
	if err := atomicfile.WriteBytes(c.file, fmt.Appendln(nil, number), options); err != nil {
		return frontend.NewError("cannot write --cursor-file: "+err.Error(),
			fmt.Sprintf("Fix the problem, and write %d into the file. Otherwise the next run repeats records.", number))
	}
	return nil
}
