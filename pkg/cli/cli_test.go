package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/cli/internal/plugintest"
)

func TestHelpShowsExamples(t *testing.T) {
	for _, test := range []struct {
		args  []string
		wants []string
	}{
		{
			[]string{"--help"},
			[]string{
				"kubectl fieldplane [command]", "approve", "config", "discover", "gen-secrets", "pending", "reboot", "reject", "unapprove",
				"unreject", "kubectl fieldplane pending -A",
			},
		},
		{nil, []string{"kubectl fieldplane [command]"}},
		{
			[]string{"approve", "--help"},
			[]string{
				"kubectl fieldplane approve machine UUID --role ROLE", "--install-disk-selector", "--cert-fingerprint", "--dry-run",
				"--accept-shared-hardware", "--renew",
			},
		},
		{[]string{"discover", "--help"}, []string{"kubectl fieldplane discover CLUSTER", "--no-wait", "--timeout"}},
		{[]string{"reject", "--help"},
			[]string{"kubectl fieldplane reject machine UUID --reason TEXT", "kubectl fieldplane pending --all"}},
		{[]string{"unreject", "--help"}, []string{"kubectl fieldplane unreject machine UUID"}},
		{[]string{"unapprove", "--help"}, []string{"kubectl fieldplane unapprove machine UUID", "--yes"}},
		{[]string{"config", "--help"}, []string{"kubectl fieldplane config machine UUID", "--diff"}},
		{[]string{"reboot", "--help"}, []string{"kubectl fieldplane reboot machine UUID", "--wait"}},
		{[]string{"upgrade", "--help"}, []string{"kubectl fieldplane upgrade cluster plant --talos", "pause", "resume", "status"}},
		{[]string{"consent", "--help"}, []string{"kubectl fieldplane consent machine UUID", "--skip-drain", "--withdraw"}},
		{[]string{"reset", "--help"}, []string{"kubectl fieldplane reset UNIT", "reset machine NAME"}},
		{[]string{"reset", "machine", "--help"}, []string{"kubectl fieldplane reset machine UUID", "--confirm"}},
		{[]string{"replace", "--help"}, []string{"kubectl fieldplane replace machine UUID [--with UUID", "--fingerprint", "--link"}},
		{[]string{"gen-secrets", "--help"},
			[]string{"kubectl fieldplane gen-secrets CLUSTER", "--from-file", "--secret-namespace", "fieldplane-system"}},
		{[]string{"hold", "--help"}, []string{"kubectl fieldplane hold UNIT", "--reason", "--no-wait", "Exit codes: 0 means done"}},
		{[]string{"restart", "--help"}, []string{"kubectl fieldplane restart UNIT", "--override", "verb override"}},
		{[]string{"tags", "--help"}, []string{"kubectl fieldplane tags UNIT [MODULE[/TAG]...]", "--watch"}},
		{[]string{"write", "--help"}, []string{"kubectl fieldplane write UNIT MODULE/TAG=VALUE...", "--reason"}},
		{[]string{"status", "--help"}, []string{"kubectl fieldplane status", "--all-namespaces", "--watch"}},
		{[]string{"uninstall", "--help"}, []string{"kubectl fieldplane uninstall", "--delete-data", "--server-namespace"}},
		{[]string{"pending", "--help"}, []string{"kubectl fieldplane pending -A -o wide"}},
	} {
		t.Run(strings.Join(test.args, " "), func(t *testing.T) {
			s := newSession().Run(t, test.args...).WantOK(t)
			plugintest.WantContains(t, s.Out, test.wants...)
			assert.NotContains(t, s.Out, "kubectl-fieldplane", "help contains the binary's name kubectl-fieldplane")
			assert.Contains(t, s.Out, `Use "kubectl options"`, "help contains kubectl's flags, or no hint to kubectl options")
			assert.NotContains(t, s.Out, "--kubeconfig", "help contains kubectl's flags, or no hint to kubectl options")
			assert.NotContains(t, s.Out, "Global Flags", "help contains kubectl's flags, or no hint to kubectl options")
		})
	}
	newSession().Run(t, "aprove").WantRefused(t, `unknown command "aprove"`,
		"The commands are: abort, accept, accept-drift, add, adopt, alarms, approve, backup, bypass, channels, client-certificate, "+
			"config, consent, console, discover, doctor, export, gen-secrets, hold, import, init, journal, kubeconfig, "+
			"pending, profiles, reboot, reject, replace, reset, restart, restore-setpoints, scan, start, station, status, "+
			"stop, tags, talosconfig, trust, unapprove, uninstall, unreject, upgrade, write. See")
}

func TestHelpShowsEveryCommandInAGroup(t *testing.T) {
	help := newSession().Run(t, "--help").WantOK(t).Out
	// Commands without a group get another heading: "Additional Commands".
	have := regexp.MustCompile(`(?m)^.* Commands:$`).FindAllString(help, -1)
	want := []string{"Plant Commands:", "Unit Commands:", "Device Commands:", "Machine Commands:", "Other Commands:"}
	assert.Equal(t, want, have, help)
}
