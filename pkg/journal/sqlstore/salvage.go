package sqlstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"time"

	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/journal"
)

const (
	// maxDamagedFiles bounds the space that a bad disk can take. The server never deletes these files.
	maxDamagedFiles = 10
	// unreadSuffix marks a damaged file until its records are saved.
	unreadSuffix = ".unread"
)

// damagedSuffix returns the suffix of a damaged file. Their numbers begin at 1.
func damagedSuffix(number int) string { return fmt.Sprintf(".damaged-%d", number) }

func (e *sqliteEngine) setAside() error {
	for number := 1; number <= maxDamagedFiles; number++ {
		name := e.file + damagedSuffix(number)
		if _, err := os.Stat(name); err == nil {
			continue
		}
		klog.Background().Error(nil, "The file of the journal is damaged. Its readable records go into a new one", "renamedTo", name)
		if err := os.WriteFile(name+unreadSuffix, nil, 0o600); err != nil {
			return err
		}
		return SetAside(e.file, damagedSuffix(number))
	}
	return fmt.Errorf("%w, as were %d before it: replace the disk, and delete %s.damaged-*", errDamaged, maxDamagedFiles, e.file)
}

// salvage saves the records of the damaged files that are not read yet. A file waits while the disk has no space for a copy.
func (s *Store) salvage(ctx context.Context, e *sqliteEngine, now time.Time) error {
	for number := 1; number <= maxDamagedFiles; number++ {
		name := e.file + damagedSuffix(number)
		_, read := os.Stat(name + unreadSuffix)
		info, err := os.Stat(name)
		if read != nil || err != nil || info.Size() > max(e.spareBytes(), MinBytes) {
			continue
		}
		file, err := os.Open(name)
		if err != nil {
			return err
		}
		if err := errors.Join(s.restoreAll(ctx, now, intactRecords(file, info.Size())), file.Close()); err != nil {
			return err
		}
		if err := os.Remove(name + unreadSuffix); err != nil {
			return err
		}
	}
	return nil
}

// intactRecords finds the records in all leaf pages of a file. SQLite itself reads nothing if the header, the schema or the root of the
// table is damaged. See "B-tree Pages" in https://www.sqlite.org/fileformat.html.
func intactRecords(file io.ReaderAt, size int64) iter.Seq2[journal.Entry, error] {
	const tableLeaf, headerBytes = 0x0d, 8
	return func(yield func(journal.Entry, error) bool) {
		for number := range (size + pageBytes - 1) / pageBytes {
			page := readPage(file, number+1)
			if page[0] != tableLeaf {
				continue
			}
			for i := range binary.BigEndian.Uint16(page[3:]) % (pageBytes / 2) {
				offset := binary.BigEndian.Uint16(page[headerBytes+2*i:]) % pageBytes
				if entry, intact := decode(readCell(file, page[offset:])); intact && !yield(entry, nil) {
					return
				}
			}
		}
	}
}

// readPage returns a page, followed by enough zeros that no damaged length leads beyond them. Unreadable bytes are zero too.
func readPage(file io.ReaderAt, number int64) []byte {
	page := make([]byte, 2*pageBytes)
	_, _ = file.ReadAt(page[:pageBytes], (number-1)*pageBytes)
	return page
}

// readCell returns the row in a cell and its overflow pages.
func readCell(file io.ReaderAt, cell []byte) []byte {
	const maxLocal, minLocal, overflowBytes, maxRowBytes = pageBytes - 35, (pageBytes-12)*32/255 - 23, pageBytes - 4, 1 << 17
	size, cell := readVarint(cell)
	_, cell = readVarint(cell)
	size %= maxRowBytes
	if size <= maxLocal {
		return cell[:size]
	}
	local := minLocal + (size-minLocal)%overflowBytes
	if local > maxLocal {
		local = minLocal
	}
	row := slices.Clone(cell[:local])
	for next := cell[local:]; uint64(len(row)) < size; {
		next = readPage(file, int64(binary.BigEndian.Uint32(next)))
		row = append(row, next[4:pageBytes]...)
	}
	return row[:size]
}

func readVarint(data []byte) (value uint64, rest []byte) {
	for i, b := range data[:8] {
		value = value<<7 | uint64(b&0x7f)
		if b < 0x80 {
			return value, data[i+1:]
		}
	}
	return value<<8 | uint64(data[8]), data[9:]
}
