//go:build extended

package main

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/framework/installation"
	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// notOnDemo matches the metrics that have no series without backups, or without problems that this test does not cause.
const notOnDemo = `_backup_|fieldplane_machine_|_reconcile_failures|_out_of_service`

// monitorWithPrometheus follows the pages about monitoring with the real Prometheus and Alertmanager.
func monitorWithPrometheus(t *testing.T, demo localPaths, root string, phonePage docs.Page) {
	r := newReader(t, demo)
	page := docs.Open(t, filepath.Join(root, "docs/howto/monitor.md"))
	output, err := r.run(page.Block("metrics.key"))
	require.NoError(t, err, output)
	alertmanager, phone := startAlertmanager(t, root, phonePage)
	p := startPrometheus(t, r, demo, root, alertmanager)
	setOilLimit(t, demo, 61)
	monitorFailedDevice(t, r, p, phone, page, root)
	expectAlarmsOnPhone(t, demo, p, phone)
}

// monitorFailedDevice cuts off the device of a running Unit, checks the alerts and the dashboard, and starts the Unit again.
func monitorFailedDevice(t *testing.T, r reader, p prometheus, phone *phone, page docs.Page, root string) {
	run := func(script string) {
		output, err := r.run(script)
		require.NoError(t, err, output)
	}
	run("kubectl -n site-a patch unit mixing --type=merge -p '" + page.Block("^  metrics:") + "'")
	// A Cleanup would run after the end of the test's context.
	defer run(`
		plant heal fan
		kubectl -n site-a wait unit/cooling --for=condition=SafeState --timeout=2m
		kubectl -n site-a wait unit/cooling --for=condition=Ready --timeout=2m
		kubectl fieldplane -n site-a stop cooling
		kubectl fieldplane -n site-a reset cooling
		kubectl fieldplane -n site-a start cooling
		kubectl -n site-a patch unit mixing --type=merge -p '{"spec": {"metrics": null}}'`)
	p.waitForData(`fieldplane_tag_value{namespace="site-a",unit="mixing",control_module="dosing"}`)
	run("plant fault fan closed")

	p.waitForData(`ALERTS{alertname="FieldplaneUnitNotSafe",namespace="site-a",unit="cooling"}`)
	p.waitForData(`ALERTS{alertname="FieldplaneUnitHeld",namespace="site-a",unit="cooling"}`)
	p.waitForData(`ALERTS{alertname="FieldplaneDeviceFailed",namespace="site-a",module="fan"}`)
	p.waitForData(`fieldplane_runtime_tags{job="unit-runtime",namespace="site-a",unit="cooling"}`)
	phone.waitFor("NotSafe", "firing")
	assert.Empty(t, p.query("up == 0"), "Prometheus does not reach these targets")

	panels := dashboardQueries(t, root)
	for _, title := range []string{"NOT SAFE", "Units held"} {
		assert.Contains(t, p.query(panels[title][0]), map[string]string{"namespace": "site-a", "unit": "cooling"}, title)
	}
	assert.NotEmpty(t, p.query(panels["Values"][0]))
	queries := p.ruleQueries()
	for _, targets := range panels {
		queries = append(queries, targets...)
	}
	p.expectMetricsOf(queries)
}

// prometheus is a client of a running Prometheus.
type prometheus struct {
	t       *testing.T
	address string
	// serverTargets is the file in which Prometheus discovers the server. The server of the demo is no pod.
	serverTargets string
}

// startPrometheus starts Prometheus with the shipped files in the reader's directory. Only addresses, paths and times differ.
func startPrometheus(t *testing.T, r reader, demo localPaths, root, alertmanager string) prometheus {
	host, err := r.run(`
		kubectl create clusterrolebinding prometheus --clusterrole=system:monitoring --serviceaccount=default:default \
			--dry-run=client -o yaml | kubectl apply -f - >/dev/null
		kubectl -n default create token default >token
		kubectl -n default get configmap kube-root-ca.crt -o 'jsonpath={.data.ca\.crt}' >ca.crt
		kubectl config view --minify -o 'jsonpath={.clusters[0].cluster.server}'`)
	require.NoError(t, err, host)
	require.NoError(t, os.CopyFS(r.dir, os.DirFS(filepath.Join(root, "artifacts/monitoring"))))
	p := prometheus{t: t, serverTargets: filepath.Join(t.TempDir(), "server.yaml")}
	require.NoError(t, os.WriteFile(p.serverTargets, fmt.Appendf(nil, `
- targets: ["127.0.0.1:%d"]
  labels:
    __meta_kubernetes_pod_label_app_kubernetes_io_name: fieldplane-apiserver
    __meta_kubernetes_pod_container_port_name: https
    __meta_kubernetes_namespace: fieldplane-system
`, installation.Port), 0o600))
	replaceInFile(t, filepath.Join(r.dir, "prometheus-rules.yaml"), "for: 2m", "for: 1s")
	file := filepath.Join(r.dir, "prometheus.yaml")
	replaceInFile(t, file,
		"scrape_interval: 15s", "scrape_interval: 5s",
		"evaluation_interval: 15s", "evaluation_interval: 1s",
		"alertmanager:9093", alertmanager,
		"/etc/prometheus", r.dir,
		"/var/run/secrets/kubernetes.io/serviceaccount", r.dir,
		"kubernetes.default.svc:443", strings.TrimPrefix(strings.TrimSpace(host), "https://"),
		"\n  - role: pod\n", "\n  - role: pod\n    kubeconfig_file: "+demo.kubeconfig+"\n",
		"  honor_labels: true\n", "  honor_labels: true\n  scrape_interval: 3s\n  file_sd_configs: [{files: ["+p.serverTargets+"]}]\n")
	path := filepath.Join(root, "_local/prometheus/bin/prometheus")
	require.FileExists(t, path, "run hack/prerequisites.sh extended")
	p.address = startWebProgram(t, path, "--config.file="+file, "--storage.tsdb.path="+filepath.Join(r.dir, "tsdb"))
	harness.Within(time.Minute).For(t, "Prometheus", func() bool { return p.get("query?query=up", nil) == nil })
	return p
}

// replaceInFile applies pairs of an old and a new text. The file must have each old text.
func replaceInFile(t *testing.T, file string, pairs ...string) {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	for pair := range slices.Chunk(pairs, 2) {
		require.Contains(t, string(text), pair[0])
	}
	require.NoError(t, os.WriteFile(file, []byte(strings.NewReplacer(pairs...).Replace(string(text))), 0o600))
}

// startWebProgram starts Prometheus or Alertmanager, and returns its address.
func startWebProgram(t *testing.T, path string, args ...string) string {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer log.Close()
	listener, err := net.Listen("tcp", "127.0.158.1:0")
	require.NoError(t, err)
	address := listener.Addr().String()
	require.NoError(t, listener.Close())
	args = append(args, "--web.listen-address="+address)
	process, err := child.Start(child.Spec{Name: filepath.Base(path), Path: path, Output: log, Args: args})
	require.NoError(t, err)
	t.Cleanup(func() {
		process.Kill()
		if t.Failed() {
			t.Log(child.Tail(log.Name(), 10))
		}
	})
	return address
}

// get decodes the data in a response of Prometheus's API.
func (p prometheus) get(path string, data any) error {
	response, err := http.Get("http://" + p.address + "/api/v1/" + path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(&struct{ Data any }{data})
}

// query returns the labels of each result.
func (p prometheus) query(text string) (results []map[string]string) {
	var data struct {
		Result []struct{ Metric map[string]string }
	}
	require.NoError(p.t, p.get("query?query="+url.QueryEscape(text), &data))
	for _, result := range data.Result {
		results = append(results, result.Metric)
	}
	return results
}

func (p prometheus) waitForData(query string) {
	p.t.Helper()
	harness.Within(2*time.Minute).Until(p.t, func() string { return testkit.Unless(len(p.query(query)) > 0, "no data for %s", query) })
}

// ruleQueries returns the queries of the rules that Prometheus has loaded.
func (p prometheus) ruleQueries() (queries []string) {
	var data struct {
		Groups []struct{ Rules []struct{ Query string } }
	}
	require.NoError(p.t, p.get("rules", &data))
	for _, group := range data.Groups {
		for _, rule := range group.Rules {
			queries = append(queries, rule.Query)
		}
	}
	return queries
}

// expectMetricsOf checks that the queries work, and that the binaries have exported each of their metrics.
func (p prometheus) expectMetricsOf(queries []string) {
	metric := regexp.MustCompile(`\b(fieldplane|aggregator|apiserver|process|workqueue)_\w+`)
	absent := regexp.MustCompile(notOnDemo)
	for _, query := range queries {
		p.query(query)
		for _, name := range metric.FindAllString(query, -1) {
			if !absent.MatchString(name) {
				assert.NotEmpty(p.t, p.query(name), "no program exports %s", name)
			}
		}
	}
}

// dashboardQueries returns the queries of each panel by its title, with the values that Grafana gives its variables.
func dashboardQueries(t *testing.T, root string) map[string][]string {
	text, err := os.ReadFile(filepath.Join(root, "artifacts/monitoring/dashboard.json"))
	require.NoError(t, err)
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	require.NoError(t, json.Unmarshal(text, &dashboard))
	variables := strings.NewReplacer("$__rate_interval", "5m", "$namespace", ".*", "$unit", ".*")
	queries := map[string][]string{}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries[panel.Title] = append(queries[panel.Title], variables.Replace(target.Expr))
		}
	}
	return queries
}
