// Bench runs the benchmarks of test/bench and prints their table, or writes the results of such a run into a page.
//
//	bench -log FILE -benchmarks BINARY [-run REGEXP]
//	bench -log FILE -page FILE
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/fieldplane/fieldplane/test/bench/result"
)

func main() {
	logFile := flag.String("log", "", "file with the whole output of the benchmarks")
	binary := flag.String("benchmarks", "", "test binary that has the benchmarks")
	pattern := flag.String("run", "", "regular expression of the benchmarks to run")
	page := flag.String("page", "", "Markdown file that gets the results in the log")
	flag.Parse()
	var err error
	if *page != "" {
		err = writePage(*page, *logFile)
	} else {
		err = measure(*binary, *pattern, *logFile)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// measure runs each benchmark in its own process. It then has its own cluster, so that no figure depends on an earlier benchmark.
func measure(binary, pattern, logFile string) error {
	names, err := benchmarks(binary, pattern)
	if err != nil {
		return err
	}
	log, err := os.Create(logFile)
	if err != nil {
		return err
	}
	defer log.Close()
	machine := fmt.Sprintf("%s/%s with %d cores, %s", runtime.GOOS, runtime.GOARCH, runtime.NumCPU(), time.Now().Format(time.DateOnly))
	if err := (result.Results{Machine: machine}).Print(log); err != nil {
		return err
	}
	var rows []result.Row
	var failures []error
	for i, name := range names {
		fmt.Printf("%d of %d: %s\n", i+1, len(names), name)
		measured, err := run(binary, name, log)
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", name, err))
		}
		rows = append(rows, measured...)
	}
	fmt.Print(result.Text(rows))
	fmt.Printf("\nDetails are in %s.\n%s\n", logFile, result.Summary(rows))
	return errors.Join(failures...)
}

// benchmarks returns the names that match a pattern, in the order of the table. Those of RUN=Long are left out.
func benchmarks(binary, pattern string) ([]string, error) {
	wanted, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("RUN: %w", err)
	}
	list, err := exec.Command(binary, "-test.list", "^Benchmark").Output()
	if err != nil {
		return nil, err
	}
	all := slices.DeleteFunc(strings.Fields(string(list)), func(name string) bool { return strings.HasPrefix(name, "BenchmarkLong") })
	// The table begins with whole plants. Then it follows a value from the device to its consumer.
	topics := []string{"SmallPlant", "Plant", "LargePlant", "Read", "MQTT", "Watch", "Telegraf", ""}
	topicOf := func(name string) int {
		return slices.IndexFunc(topics, func(topic string) bool { return strings.HasPrefix(name, "Benchmark"+topic) })
	}
	slices.SortStableFunc(all, func(a, b string) int { return topicOf(a) - topicOf(b) })
	names := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !wanted.MatchString(name) })
	if len(names) == 0 {
		return nil, fmt.Errorf("RUN=%s matches no benchmark. Choose from: %s", pattern, strings.Join(all, ", "))
	}
	return names, nil
}

// run returns the rows of a benchmark. A failure adds a row.
func run(binary, name string, log io.Writer) ([]result.Row, error) {
	var output bytes.Buffer
	both := io.MultiWriter(&output, log)
	command := exec.Command(binary, "-test.run=^$", "-test.bench=^"+name+"$", "-test.benchtime=1x")
	command.Stdout = both
	command.Stderr = both
	began := time.Now()
	failure := command.Run()
	fmt.Fprintf(log, "\n%s took %s\n", name, time.Since(began).Round(time.Second))
	if failure != nil {
		failure = errors.Join(failure, result.Results{Rows: []result.Row{{What: name, Problem: "failed"}}}.Print(both))
	}
	results, err := result.Parse(output.String())
	return results.Rows, errors.Join(failure, err)
}

// writePage replaces the results in a page, and the plots in the directory with the name of the page.
func writePage(page, logFile string) error {
	log, err := os.ReadFile(logFile)
	if err != nil {
		return fmt.Errorf("%w: run make bench first", err)
	}
	results, err := result.Parse(string(log))
	if err != nil {
		return err
	}
	previous, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	dir := strings.TrimSuffix(page, ".md")
	text, err := results.Page(string(previous), filepath.Base(dir))
	if err != nil {
		return fmt.Errorf("%s: %w", page, err)
	}
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755)); err != nil {
		return err
	}
	for _, plot := range results.Plots() {
		if err := os.WriteFile(filepath.Join(dir, plot.File+".svg"), []byte(results.SVG(plot)), 0o644); err != nil {
			return err
		}
	}
	return os.WriteFile(page, []byte(text), 0o644)
}
