// Package golden compares user-facing output with golden files in testdata.
//
// Each test has the file testdata/TestName.golden, with a section for each subtest. The flag -update writes the files.
package golden

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pmezard/go-difflib/difflib"
)

const (
	extension = ".golden"
	// heading begins the line with the name of a section.
	heading = "=== "
	advice  = "If the change is intended, run the tests of this package with -update, and review the files."
)

var (
	update = flag.Bool("update", false, "write the golden files in testdata")
	// testdata is set by Main.
	testdata *directory
)

// Main runs the tests of a package, and is called by its TestMain. After a complete run, it also fails for sections without a test.
func Main(m *testing.M) {
	flag.Parse()
	// Tests may change the working directory.
	path, err := filepath.Abs("testdata")
	exitOnError(err)
	testdata = newDirectory(path, *update)
	if m.Run() == 0 && allTestsRan() {
		exitOnError(testdata.prune())
	}
}

// Record adds lines to the section of a test. The section is compared when the test ends.
// The order of the calls must not vary, so use subtests in a loop over a map.
func Record(t testing.TB, text string) {
	t.Helper()
	if testdata == nil {
		t.Fatal("TestMain must call golden.Main")
	}
	testdata.record(t, text)
}

func allTestsRan() bool {
	return !testing.Short() && !slices.ContainsFunc([]string{"test.run", "test.skip", "test.list", "test.fuzz"}, func(name string) bool {
		return flag.Lookup(name).Value.String() != ""
	})
}

func exitOnError(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

// sections maps test names to their output.
type sections map[string]string

// directory has the golden files of a package.
type directory struct {
	path   string
	update bool

	mu sync.Mutex
	// running has the output of unfinished tests, and compared the names of the others.
	running  sections
	compared map[string]bool
}

func newDirectory(path string, update bool) *directory {
	return &directory{path: path, update: update, running: sections{}, compared: map[string]bool{}}
}

func (f *directory) record(t testing.TB, text string) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, begun := f.running[t.Name()]; !begun {
		t.Cleanup(func() {
			t.Helper()
			if err := f.compare(t.Name()); err != nil {
				t.Errorf("%v", err)
			}
		})
	}
	f.running[t.Name()] += strings.TrimSuffix(text, "\n") + "\n"
}

// compare compares the text of a test with its section, or updates the section.
func (f *directory) compare(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	have := strings.TrimRight(f.running[name], "\n")
	delete(f.running, name)
	f.compared[name] = true

	test, _, _ := strings.Cut(name, "/")
	file := filepath.Join(f.path, test+extension)
	stored, err := read(file)
	if err != nil {
		return err
	}
	want, exists := stored[name]
	if exists && want == have {
		return nil
	}
	if f.update {
		stored[name] = have
		return write(file, stored)
	}
	diff, err := difflib.GetUnifiedDiffString(difflib.UnifiedDiff{
		FromFile: file, A: difflib.SplitLines(want), ToFile: name, B: difflib.SplitLines(have), Context: 3,
	})
	return errors.Join(fmt.Errorf("the text differs from the golden file:\n%s%s", diff, advice), err)
}

// prune reports or removes the sections that no test has compared.
func (f *directory) prune() error {
	files, err := fs.Glob(os.DirFS(f.path), "*"+extension)
	problems := []error{err}
	for _, name := range files {
		file := filepath.Join(f.path, name)
		stored, err := read(file)
		if err != nil {
			return err
		}
		stale := slices.DeleteFunc(slices.Sorted(maps.Keys(stored)), func(name string) bool { return f.compared[name] })
		switch {
		case len(stale) == 0 && len(stored) > 0:
		case f.update:
			maps.DeleteFunc(stored, func(name, _ string) bool { return !f.compared[name] })
			problems = append(problems, write(file, stored))
		default:
			problems = append(problems, fmt.Errorf("%s has sections without a test: %q\n%s", file, stale, advice))
		}
	}
	return errors.Join(problems...)
}

// read returns the sections of a file. A missing file has none.
func read(file string) (sections, error) {
	content, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	stored := sections{}
	for _, section := range strings.Split("\n"+string(content), "\n"+heading)[1:] {
		name, text, _ := strings.Cut(section, "\n")
		stored[name] = strings.TrimRight(text, "\n")
	}
	return stored, nil
}

// write stores sections in the order of their names. It removes a file without sections.
func write(file string, stored sections) error {
	if len(stored) == 0 {
		return os.Remove(file)
	}
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		texts = append(texts, heading+name+"\n"+stored[name]+"\n")
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(strings.Join(texts, "\n")), 0o644)
}
