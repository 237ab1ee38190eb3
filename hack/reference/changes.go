package main

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/talos/effect"
)

const changesHeader = `# Classes of changes

Generated from the code. Each path of a Talos configuration has a class, which says what a change does to a machine that has run. The
highest class of all changed paths counts. The classes follow the source of Talos 1.13, not its answer to a dry run.
[Configure machines](../howto/configure-machines.md) shows how to make a change.

| class | the server |
|---|---|
| Live | sends the change to one machine at a time. All pods keep running |
| RestartsControlPlane | does the same. If the only API server of the host cluster restarts, it waits for the Units or for consent |
| NeedsReboot | waits until a user requests the reboot. This is also the class of an unknown path |
| Refused | refuses the write. If only a Secret has changed, it sends nothing |

The first row that applies to a path decides. A path includes all paths below it, and a kind includes all its documents. On a worker,
RestartsControlPlane is Live.

| paths | if | class | reason |
|---|---|---|---|
`

func writeChanges(out *bytes.Buffer) error {
	out.WriteString(changesHeader)
	for _, rule := range effect.Rules() {
		reason := rule.Reason
		if rule.Fix != "" {
			reason += ". " + rule.Fix
		}
		fmt.Fprintf(out, "| `%s` | %s | %s | %s |\n", strings.Join(rule.Paths, "`, `"), rule.When.Text, rule.Class, reason)
	}
	return nil
}
