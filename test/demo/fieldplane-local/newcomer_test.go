//go:build extended

package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/test/demo/plant/process"
)

const tutorial = "docs/tutorial.md"

// followSlowly pauses before each command of a page, until the demo has done what it does without a command: a batch ends, and the
// watchdog of a lost device expires. So a pause stands for a break of any length. It does not wait for the end of a manual run.
func followSlowly(t *testing.T, demo localPaths, page string) {
	r := newReader(t, demo)
	output, err := r.run(`pause() {
		sleep 1
		while [[ $(kubectl get unit mixing -n site-a -o jsonpath='{.status.state}{.status.run.manual.until}') = *ing ]]; do sleep 1; done
	}`)
	require.NoError(t, err, output)

	command := regexp.MustCompile(`(?m)^(kubectl|plant) `)
	fault := regexp.MustCompile(`(?m)^plant fault .*`)
	examples := examplesOf(t, demo.repo, page)
	for i, block := range examples {
		text := command.ReplaceAllString(block.Text, "pause\n$0")
		examples[i].Text = fault.ReplaceAllString(text, fmt.Sprint("$0\nsleep ", 1.5*process.WatchdogTime.Seconds()))
	}
	r.follow(examples)
}

// runReadmeExample applies the manifest of the README, and checks at the oven what the README promises.
func runReadmeExample(t *testing.T, demo localPaths) {
	manifest := docs.Open(t, filepath.Join(repo, readme)).Block("^kind: Unit")
	shell(t, demo, "kubectl apply -f - <<'END'\n"+manifest+"END")
	for _, step := range []struct{ commands, heater string }{
		{"kubectl wait unit/baking --for=condition=Ready --timeout=60s", "off"},
		{"kubectl fieldplane start baking", "on"},
		{"plant do oven open; kubectl wait unit/baking --for=jsonpath='{.status.state}'=Held --timeout=60s", "off"},
		{"plant do oven close; kubectl fieldplane restart baking", "on"},
	} {
		shell(t, demo, step.commands)
		assert.Regexp(t, "heater: +"+step.heater, shell(t, demo, "plant look oven"), "after %s", step.commands)
	}
}
