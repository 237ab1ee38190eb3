//go:build extended

package lifecycle

import (
	"context"
	"os/exec"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/hack/docs"
)

// pageMachine is the UUID in the pages.
const pageMachine = "4c4c4544-004d-4b10-8056-b4c04f4a3133"

// page runs the commands of a how-to page in a site.
type page struct {
	docs.Page
	site *site
	// machine is the name of the machine that replaces the UUID of the page.
	machine string
	// dir has the files that the reader has saved.
	dir string
}

func (s *site) readPage(name string) page {
	return page{Page: docs.Open(s, "../../../docs/howto/"+name), site: s}
}

// on returns the page for a machine.
func (p page) on(machine string) page {
	p.machine = machine
	return p
}

// try runs the command in the first block that matches a pattern, with more flags.
func (p page) try(pattern string, flags ...string) (string, error) {
	p.site.Helper()
	return p.execute(strings.TrimSpace(p.Block(pattern)), flags...)
}

// execute runs one command of the page.
func (p page) execute(documented string, flags ...string) (string, error) {
	s := p.site
	s.Helper()
	values := strings.NewReplacer("site-a", s.namespace, pageMachine, s.uuid(p.machine), pageTalos, s.target)
	script := "exec " + values.Replace(documented) + ` "$@"`

	ctx, cancel := context.WithTimeout(s.Context(), rolloutLimit)
	defer cancel()
	command := exec.CommandContext(ctx, "sh", append([]string{"-c", script, "sh"}, flags...)...)
	command.Dir = p.dir
	command.Env = []string{"HOME=" + s.TempDir(), "KUBECONFIG=" + env.Cluster.Kubeconfig(), "PATH=" + env.BinDir}
	output, err := command.CombinedOutput()
	s.Logf("$ %s %s\n%s", documented, strings.Join(flags, " "), output)
	return string(output), err
}

// run is like try, but the command must succeed.
func (p page) run(pattern string, flags ...string) string {
	p.site.Helper()
	output, err := p.try(pattern, flags...)
	require.NoError(p.site, err, pattern)
	return output
}
