// Command requirements lists the tests of each requirement in docs/requirements.md.
// A test names its requirements in a comment, such as "// Req: T-07". The command
// fails if a test names a requirement that does not exist, or a requirement has no test.
// Each requirement of the API server and of its two groups needs a test that make test runs.
//
//	requirements          list the tests
//	requirements -check   only check
package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

const (
	document = "docs/requirements.md"
	// coreAreas are the first letters of the requirements that make test proves.
	coreAreas = "APT"
)

func main() {
	check := flag.Bool("check", false, "only check")
	flag.Parse()
	if err := run(*check); err != nil {
		fmt.Fprintln(os.Stderr, "requirements:", err)
		os.Exit(1)
	}
}

func run(check bool) error {
	tests, err := findTests(".")
	if err != nil {
		return err
	}
	text, err := os.ReadFile(document)
	if err != nil {
		return err
	}
	requirements := parse(string(text))
	if !check {
		for _, r := range requirements {
			fmt.Printf("%s  %s\n%s\n", r.id, r.sentence, list(tests[r.id]))
		}
	}
	return compare(requirements, tests)
}

type requirement struct{ id, sentence string }

// parse returns the rows whose first column is an id.
func parse(document string) []requirement {
	var out []requirement
	for line := range strings.Lines(document) {
		cells := strings.Split(line, "|")
		if len(cells) < 4 {
			continue
		}
		if id := strings.TrimSpace(cells[1]); id != "" && reqID.FindString(id) == id {
			out = append(out, requirement{id: id, sentence: strings.TrimSpace(cells[2])})
		}
	}
	return out
}

// compare returns an error for the first id that only the tests or only the document has.
func compare(requirements []requirement, tests map[string][]string) error {
	for _, r := range requirements {
		if len(tests[r.id]) == 0 {
			return fmt.Errorf("%s has no test: add // Req: %s to the tests that check it", r.id, r.id)
		}
		if !slices.ContainsFunc(tests[r.id], runsWithShort) {
			return fmt.Errorf("%s has only nightly tests: add one without testkit.Nightly", r.id)
		}
		if strings.ContainsAny(r.id[:1], coreAreas) && !slices.ContainsFunc(tests[r.id], isInMakeTest) {
			return fmt.Errorf("%s has no test that make test runs: add one without a build tag or //test:extended", r.id)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(tests)) {
		if !slices.ContainsFunc(requirements, func(r requirement) bool { return r.id == id }) {
			return fmt.Errorf("%s names %s, which is not in %s", tests[id][0], id, document)
		}
	}
	return nil
}

func runsWithShort(test string) bool { return !strings.HasSuffix(test, nightlySuffix) }

func isInMakeTest(test string) bool {
	return runsWithShort(test) && !strings.HasSuffix(test, longSuffix)
}

// list writes a line for each package, with the names of its tests.
func list(tests []string) string {
	var out strings.Builder
	last := ""
	for _, test := range tests {
		dir, name, _ := strings.Cut(test, ": ")
		if dir != last {
			fmt.Fprintf(&out, "      %s\n", dir)
			last = dir
		}
		fmt.Fprintf(&out, "        %s\n", name)
	}
	return out.String()
}
