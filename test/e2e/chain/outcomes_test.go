//go:build extended

package chain

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/browser"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// never is the delay of a reply that does not come.
const never = time.Hour

// slowKubeconfig returns the administrator's kubeconfig with a proxy that delays each reply. With the delay never, it withholds only the
// replies to changes, so that the page can still be used. The delay begins when slow is called.
func slowKubeconfig(t *testing.T, delay time.Duration) (path string, slow func() error) {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", env.Cluster.Kubeconfig())
	require.NoError(t, err)
	target, err := url.Parse(config.Host)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport, err = rest.TransportFor(config)
	require.NoError(t, err)
	var began atomic.Bool
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	proxy.ModifyResponse = func(response *http.Response) error {
		request := response.Request
		writes := request.Method != http.MethodGet && !request.URL.Query().Has("dryRun")
		changes := writes && strings.Contains(request.URL.Path, "fieldplane.dev")
		if !began.Load() || delay == never && !changes {
			return nil
		}
		select {
		case <-time.After(delay):
		case <-request.Context().Done():
		}
		return request.Context().Err()
	}
	server := httptest.NewUnstartedServer(proxy)
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	path = filepath.Join(t.TempDir(), "kubeconfig")
	require.NoError(t, clientcmd.WriteToFile(clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{"slow": {Server: server.URL, CertificateAuthorityData: ca}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{"slow": {}},
		Contexts:       map[string]*clientcmdapi.Context{"slow": {Cluster: "slow", AuthInfo: "slow"}},
		CurrentContext: "slow",
	}, path))
	return path, func() error { began.Store(true); return nil }
}

// actionPlant has an object for each action of the console, so that no action waits for another one.
type actionPlant struct {
	fleet
	site
	plc device
}

func newActionPlant(t *testing.T) actionPlant {
	t.Helper()
	f := newFleet(t, "control", "worker", "new", "stranger")
	p := actionPlant{fleet: f, plc: newDevice(t, 1, 2)}
	p.site = site{name: f.namespace, client: env.Admin(t), modules: env.Admin(t).PhysicalV1alpha1().IOModules(f.namespace)}
	f.run(t, "control", "worker")
	p.plc.Unit(1).SetHolding(1, 0, 0)
	p.addModule(t, "plc", p.plc, 1)
	p.addModule(t, "spare", p.plc, 2)
	failing := newDevice(t, 1)
	p.addModule(t, "failing", failing, 1, func(spec *v1alpha1.IOModuleSpec) {
		spec.FaultTime = &scalar.Duration{Duration: 2 * time.Second}
	})
	output := func(offset int) v1alpha1.Tag {
		tag := registerTag("output", "plc", offset)
		tag.Access = v1alpha1.AccessReadWrite
		tag.SafeValue = new("0")
		return tag
	}
	lamp := output(2)
	lamp.Address += ".0"
	lamp.DataType = v1alpha1.DataTypeBool
	lamp.SafeValue = new("false")
	var alarming []v1alpha1.Tag
	for _, name := range []string{"seen", "noted", "shelved", "unshelved"} {
		tag := registerTag(name, "plc", 0)
		tag.Alarm = &v1alpha1.TagAlarm{High: new(100.0), Delay: &scalar.Duration{}, Instruction: "Cool it."}
		alarming = append(alarming, tag)
	}
	units := map[string][]v1alpha1.Tag{
		"one": alarming, "two": nil, "three": nil, "pump": {output(1)}, "lamp": {lamp},
		"lost-1": {registerTag("level", "failing", 0)}, "lost-2": {registerTag("level", "failing", 1)},
	}
	for name, tags := range units {
		p.addUnit(t, name)
		if tags != nil {
			p.addTags(t, name, name, tags...)
		}
	}
	env.MustKubectl(t, "", "-n", p.name, "patch", "unit", "one", "--type=merge",
		"-p", `{"spec":{"interlocks":[{"name":"hot","tag":"one/seen","above":1000}]}}`)
	host, _, _ := strings.Cut(strings.TrimPrefix(newDevice(t, 1).Endpoint(), "tcp://"), ":")
	mustPlugin(t, "device", "scan", host, "--protocol", "modbus:5020", "--unit-ids", "1", "-n", p.name)
	for name := range units {
		if name == "one" {
			continue
		}
		harness.Within(runtimeLimit).Until(t, func() string {
			start := v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandStart, Manual: name == "lamp"}
			_, err := harness.Command(t.Context(), p.units(), name, start)
			return testkit.Unless(err == nil, "%v", err)
		})
	}
	failing.fault(t, "silent")
	p.waitForUnit(t, "lost-1", v1alpha1.UnitHeld)
	p.waitForUnit(t, "lost-2", v1alpha1.UnitHeld)
	failing.heal(t)
	mustPlugin(t, "alarm", "shelve", "one.one.unshelved.high", "--for", "1h", "--reason", "a test", "-n", p.name)
	f.edit(t, "worker", fmt.Sprintf(`{"configPatches":[{"inline":%q}]}`, document("UdevRulesConfig", `rules: ['SUBSYSTEM=="tty"']`)))
	f.waitForCondition(t, changeLimit, "worker", "RebootRequired", "True RebootRequired")
	return p
}

func (p actionPlant) waitForUnit(t *testing.T, name string, state v1alpha1.UnitState) {
	t.Helper()
	harness.GetUntil(t, runtimeLimit, name, p.units().Get, func(u *v1alpha1.Unit) string {
		return testkit.Unless(u.Status.State == state, "is %s", u.Status.State)
	})
}

// effects returns for each title on the page how often its action has had its effect, by the journal, the device or the stored object.
func (p actionPlant) effects(t *testing.T) map[string]int {
	t.Helper()
	journal, err := p.client.PhysicalV1alpha1().JournalRecords(p.name).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	records := func(pattern string) int {
		matches := regexp.MustCompile(pattern).MatchString
		return len(slices.DeleteFunc(slices.Clone(journal.Items), func(r v1alpha1.JournalRecord) bool {
			fields := []string{string(r.Type), r.Action, r.Outcome, r.Unit, r.Subject, r.Reason, fmt.Sprint(r.Object)}
			return !matches(strings.Join(fields, "|"))
		}))
	}
	writes := func(address uint16, value uint16) (n int) {
		for _, write := range p.plc.Unit(1).Writes() {
			if write.Address == address && write.Values[0] == value {
				n++
			}
		}
		return n
	}
	modules, err := p.modules.List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	return map[string]int{
		"START one":                       records(`^Command\|START\|Done\|one\|.*from the page`),
		"HOLD two":                        records(`^Command\|HOLD\|Done\|two\|`),
		"STOP three":                      records(`^Command\|STOP\|Done\|three\|.*from the page`),
		"ABORT one":                       records(`^Command\|ABORT\|Done\|one\|.*from the page`),
		"RESTART two":                     records(`^Command\|RESTART\|Done\|two\|.*from the page`),
		"RESET three":                     records(`^Command\|RESET\|Done\|three\|.*from the page`),
		"RESTART lost-1":                  records(`^Command\|RESTART\|Done\|lost-1\|`),
		"Write 7 to pump/output of pump":  writes(1, 7),
		"Write On to lamp/output of lamp": int(p.plc.Unit(1).Holding(2)),
		"Acknowledge one one/seen":        records(`^Alarm\|Acknowledged\|.*one/seen`),
		"Acknowledge one one/noted":       records(`^Alarm\|Acknowledged\|.*one/noted.*from the page`),
		"Shelve one one/shelved":          records(`^Alarm\|Shelved\|.*one/shelved.*from the page`),
		"Unshelve one one/unshelved":      records(`^Alarm\|Unshelved\|.*one/unshelved`),
		"Bypass hot of one":               records(`^Override\|.*\|one\|.*hot.*from the page`),
		"Unlock two for edits":            records(`^Override\|.*\|two\|.*from the page`),
		"Take spare out of service":       records(`^Override\|[^|]*\|[^|]*\|\|.*from the page`),
		"Add":                             len(modules.Items) - 3,
		"Approve":                         records(`^Approval\|Approved\|.*` + p.uuid("new")),
		"Reject":                          records(`^Approval\|Rejected\|.*from the page`),
		"Reboot":                          records(`^Machine\|.*Reboot`),
	}
}

// The user sends each action, and leaves its form and its page at once.
//
// Req: U-03, U-04, S-13
func TestConsoleReportsTrueOutcomeOfEachAction(t *testing.T) {
	for name, delay := range map[string]time.Duration{"quick": 0, "4s": 4 * time.Second, "8s": 8 * time.Second, "never": never} {
		t.Run(name, func(t *testing.T) {
			if name == "4s" {
				testkit.Nightly(t, "the cases quick and 8s")
			}
			// Two browsers are all that two cores can bear.
			if delay > 4*time.Second {
				t.Parallel()
			}
			p := newActionPlant(t)
			kubeconfig, slow := slowKubeconfig(t, delay)
			link := browser.StartConsole(t, env.Plugin(t.Context(), p.name, "console", "--kubeconfig", kubeconfig))
			query := url.Values{"replies": {name}, "new": {p.uuid("new")}, "stranger": {p.uuid("stranger")}, "worker": {p.uuid("worker")}}
			output := browser.Run(t, "outcomes.mjs", link+"&"+query.Encode(), map[string]func() error{"slow": slow})
			var lastWords map[string]string
			require.NoError(t, json.Unmarshal([]byte(output), &lastWords))
			harness.Within(onlineLimit).Until(t, func() string {
				effects := p.effects(t)
				for title, count := range effects {
					// The server gets each request, so each action has its effect, and only once.
					if count != 1 {
						return fmt.Sprintf("%s has had its effect %d times: %v", title, count, effects)
					}
				}
				return ""
			})
			for title := range p.effects(t) {
				want := []string{"done"}
				if delay == never {
					want = append(want, "unknown")
				}
				assert.Contains(t, want, lastWords[title], title)
			}
		})
	}
}
