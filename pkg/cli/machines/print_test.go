package machines

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/plugintest"
)

func TestOutputFlagPrintsOnlyTheResult(t *testing.T) {
	for _, test := range []struct{ command, path, want string }{
		{"machine list mixer-1", "{.items[*].metadata.name}", plugintest.UUID},
		{"machine config mixer-1", "{.items[*].kind}", "A B"},
		{"machine config mixer-1 --diff", "{.diff}", "kind: A\n---\nkind: B\n"},
		{"machine approve 5d5d --role worker --install-disk /dev/sda --dry-run", "{.installDisk.path}", "/dev/sda"},
		{"cluster status plant", "{.machines[*].name}", "mixer-1"},
		{"cluster upgrade plant --talos-version v1.13.9 --dry-run", "{.status.machines[*].name}", plugintest.UUID},
		{"cluster discover plant", "{.candidates} {.machines[*].uuid}", "254 " + plugintest.SecondUUID},
	} {
		t.Run(test.command, func(t *testing.T) {
			s := newSession(member(), plugintest.SpareMachine(), oldCluster()).HandleUpgrades(planForMember())
			s.ThenCluster(t, ended(func(*v1alpha1.DiscoveryStatus) {}))
			s.Configuration = "kind: A\n---\nkind: B\n"
			s.RunUnrecorded(append(strings.Fields(test.command), "-o", "jsonpath="+test.path)...).WantOK(t)
			assert.Equal(t, test.want, s.Out)
		})
	}
}
