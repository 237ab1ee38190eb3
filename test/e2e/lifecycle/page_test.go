//go:build extended

package lifecycle

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The UUIDs in the pages.
const (
	pageMachine    = "4c4c4544-004d-4b10-8056-b4c04f4a3133"
	pageNewMachine = "5d5d5544-004d-4b10-8056-b4c04f4a3134"
)

// page runs the commands of a how-to page in a site.
type page struct {
	site     *site
	text     string
	commands []string
	used     map[string]bool
	// machine and newMachine are the names of the machines that replace the UUIDs of the page.
	machine, newMachine string
}

func (s *site) readPage(name string) page {
	text, err := os.ReadFile("../../../docs/howto/" + name)
	require.NoError(s, err)
	p := page{site: s, text: string(text), used: map[string]bool{}}
	for _, block := range p.blocks("sh") {
		for line := range strings.Lines(strings.ReplaceAll(block, "\\\n", "")) {
			p.commands = append(p.commands, strings.Join(strings.Fields(line), " "))
		}
	}
	return p
}

func (p page) blocks(language string) []string {
	var blocks []string
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)\\s*```").FindAllStringSubmatch(p.text, -1) {
		blocks = append(blocks, match[1])
	}
	return blocks
}

// on returns the page for a machine.
func (p page) on(machine string) page {
	p.machine = machine
	return p
}

// try runs the first command of the page that matches a pattern, with more flags.
func (p page) try(pattern string, flags ...string) (string, error) {
	s := p.site
	s.Helper()
	index := slices.IndexFunc(p.commands, regexp.MustCompile(pattern).MatchString)
	require.GreaterOrEqual(s, index, 0, "the page has no command like %q", pattern)
	p.used[p.commands[index]] = true
	values := strings.NewReplacer("site-a", s.namespace, pageMachine, s.uuid(p.machine), pageNewMachine, s.uuid(p.newMachine))
	script := "exec " + values.Replace(p.commands[index]) + ` "$@"`

	ctx, cancel := context.WithTimeout(s.Context(), rolloutLimit)
	defer cancel()
	command := exec.CommandContext(ctx, "sh", append([]string{"-c", script, "sh"}, flags...)...)
	command.Env = []string{"HOME=" + s.TempDir(), "KUBECONFIG=" + env.Cluster.Kubeconfig(), "PATH=" + env.BinDir}
	output, err := command.CombinedOutput()
	s.Logf("$ %s %s\n%s", p.commands[index], strings.Join(flags, " "), output)
	return string(output), err
}

// run is like try, but the command must succeed.
func (p page) run(pattern string, flags ...string) string {
	p.site.Helper()
	output, err := p.try(pattern, flags...)
	require.NoError(p.site, err, pattern)
	return output
}

// expectAllUsed fails the test if the page has a command that the test has not run.
func (p page) expectAllUsed() {
	p.site.Helper()
	for _, command := range p.commands {
		assert.True(p.site, p.used[command], "no test runs: %s", command)
	}
}
