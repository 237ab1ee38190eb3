//go:build extended

package lifecycle

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

// pageMachine is the UUID in the pages.
const pageMachine = "4c4c4544-004d-4b10-8056-b4c04f4a3133"

// page runs the commands of a how-to page in a site.
type page struct {
	site     *site
	text     string
	commands []string
	// machine is the name of the machine that replaces the UUID of the page.
	machine string
}

func (s *site) readPage(name string) page {
	text, err := os.ReadFile("../../../docs/howto/" + name)
	require.NoError(s, err)
	p := page{site: s, text: string(text)}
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
	values := strings.NewReplacer("site-a", s.namespace, pageMachine, s.uuid(p.machine))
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
