package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/hack/docs"
	"github.com/fieldplane/fieldplane/pkg/version"
)

const (
	console      = "fieldplane-console"
	generatedTLS = "fieldplane-console-generated-tls"

	consoleValues = `
console:
  url: https://console.example.com/
  site: site-a
  idleTimeout: 5m
  tlsSecret: mine
  oidc: {issuerURL: 'https://login.example.com', clientID: plant, secret: client, caConfigMap: roots, scopes: [openid, email],
    alwaysPrompts: true}
  service: {type: NodePort, port: 8443, nodePort: 30443, annotations: {a: service}}
  ingress: {enabled: true, className: nginx, annotations: {a: ingress}}
  resources: {limits: {memory: 2Gi}}
  extraArgs: [--v=2]
`
)

// Req: U-06
func TestOneValueAddsConsoleWithoutPermissions(t *testing.T) {
	without, _ := renderChart(t, "")
	objects, _ := renderChart(t, "console: {url: 'https://console.example.com'}")
	added := byName(t, objects)
	for key, object := range byName(t, without) {
		assert.Equal(t, object, added[key], "the console changes %s", key)
		delete(added, key)
	}
	own := " " + namespace + "/"
	assert.ElementsMatch(t, []string{
		"Deployment" + own + console, "PodDisruptionBudget" + own + console, "Service" + own + console, "Secret" + own + generatedTLS,
	}, slices.Collect(maps.Keys(added)))

	pod := find[appsv1.Deployment](t, objects, console).Spec.Template.Spec
	checkRestricted(t, pod)
	assert.False(t, *pod.AutomountServiceAccountToken)
	assert.Empty(t, pod.ServiceAccountName)
	assert.Equal(t, name, pod.PriorityClassName)
	assert.Equal(t, "registry.invalid/fieldplane/fieldplane-console:v"+version.Version, pod.Containers[0].Image)
	assert.Equal(t, []string{
		"--listen=:8443", "--url=https://console.example.com",
		"--tls-cert-file=Secret " + generatedTLS + " tls.crt", "--tls-private-key-file=Secret " + generatedTLS + " tls.key",
		"--api-server-ca-file=ConfigMap kube-root-ca.crt ca.crt", "--site=default", "--idle-timeout=15m",
	}, argsWithSources(pod))

	update := find[appsv1.Deployment](t, objects, console).Spec.Strategy.RollingUpdate
	assert.Equal(t, "0", update.MaxUnavailable.String())
	budget := find[policyv1.PodDisruptionBudget](t, objects, console).Spec
	assert.Equal(t, policyv1.AlwaysAllow, *budget.UnhealthyPodEvictionPolicy, "a broken console blocks drains")

	service := find[corev1.Service](t, objects, console).Spec
	assert.Equal(t, pod.Containers[0].Ports[0].Name, service.Ports[0].TargetPort.StrVal)
	assert.Equal(t, corev1.ServiceAffinityClientIP, service.SessionAffinity)
	assert.Greater(t, time.Duration(*service.SessionAffinityConfig.ClientIP.TimeoutSeconds)*time.Second, 16*time.Hour)
}

// argsWithSources returns the arguments of a pod. It replaces the path of a mounted file with its object and key.
func argsWithSources(pod corev1.PodSpec) []string {
	sources := map[string]string{}
	for _, volume := range pod.Volumes {
		if volume.Secret != nil {
			sources[volume.Name] = "Secret " + volume.Secret.SecretName
		} else {
			sources[volume.Name] = "ConfigMap " + volume.ConfigMap.Name
		}
	}
	args := slices.Clone(pod.Containers[0].Args)
	for i, arg := range args {
		flag, file, _ := strings.Cut(arg, "=")
		for _, mount := range pod.Containers[0].VolumeMounts {
			if path.Dir(file) == mount.MountPath {
				args[i] = flag + "=" + sources[mount.Name] + " " + path.Base(file)
			}
		}
	}
	return args
}

// Req: U-06, I-03
func TestChartValuesReachTheConsole(t *testing.T) {
	objects, _ := renderChart(t, allValues+consoleValues)
	pod := find[appsv1.Deployment](t, objects, console).Spec.Template.Spec
	assert.Equal(t, []string{
		"--listen=:8443", "--url=https://console.example.com",
		"--tls-cert-file=Secret mine tls.crt", "--tls-private-key-file=Secret mine tls.key",
		"--api-server-ca-file=ConfigMap kube-root-ca.crt ca.crt", "--site=site-a", "--idle-timeout=5m",
		"--oidc-issuer-url=https://login.example.com", "--oidc-client-id=plant", "--oidc-scopes=openid,email", "--oidc-always-prompts",
		"--oidc-client-secret-file=Secret client client-secret", "--oidc-ca-file=ConfigMap roots ca.crt", "--v=2",
	}, argsWithSources(pod))
	assert.False(t, has[corev1.Secret](objects), "the chart generates a certificate that is not used")
	assert.Equal(t, "2Gi", pod.Containers[0].Resources.Limits.Memory().String())
	assert.Equal(t, "registry.example/plant/fieldplane-console:v"+version.Version, pod.Containers[0].Image)

	// A drain ends only if the console can run wherever the server can.
	server := find[appsv1.Deployment](t, objects, name).Spec.Template.Spec
	assert.Equal(t, server.NodeSelector, pod.NodeSelector)
	assert.Equal(t, server.Tolerations, pod.Tolerations)
	assert.Equal(t, server.PriorityClassName, pod.PriorityClassName)
	assert.Equal(t, server.ImagePullSecrets, pod.ImagePullSecrets)

	service := find[corev1.Service](t, objects, console)
	assert.Equal(t, "service", service.Annotations["a"])
	assert.Equal(t, corev1.ServiceTypeNodePort, service.Spec.Type)
	assert.EqualValues(t, 8443, service.Spec.Ports[0].Port)
	assert.EqualValues(t, 30443, service.Spec.Ports[0].NodePort)

	ingress := find[networkingv1.Ingress](t, objects, console)
	assert.Equal(t, "ingress", ingress.Annotations["a"])
	assert.Equal(t, "nginx", *ingress.Spec.IngressClassName)
	assert.Equal(t, []networkingv1.IngressTLS{{Hosts: []string{"console.example.com"}, SecretName: "mine"}}, ingress.Spec.TLS)
	assert.Equal(t, "console.example.com", ingress.Spec.Rules[0].Host)
	backend := ingress.Spec.Rules[0].HTTP.Paths[0].Backend.Service
	assert.Equal(t, service.Name, backend.Name)
	assert.Equal(t, service.Spec.Ports[0].Name, backend.Port.Name)

	policy := find[networkingv1.NetworkPolicy](t, objects, console)
	assert.Equal(t, pod.Containers[0].Ports[0].ContainerPort, policy.Spec.Ingress[0].Ports[0].Port.IntVal)
}

// Req: U-06
func TestOnlyItsOwnObjectsSelectTheConsole(t *testing.T) {
	const more = "etcd: {servers: ['https://etcd']}\ncommonLabels: {app.kubernetes.io/name: fieldplane-apiserver, team: plant}"
	objects, _ := renderChart(t, allValues+consoleValues+more)
	consolePod := find[appsv1.Deployment](t, objects, console).Spec.Template.Labels
	serverPod := find[appsv1.Deployment](t, objects, name).Spec.Template.Labels
	assert.Equal(t, "plant", consolePod["team"])
	assert.Equal(t, consolePod, find[corev1.Service](t, objects, console).Labels, "a ServiceMonitor selects the labels of the Service")
	selectors := 0
	for key, object := range byName(t, objects) {
		if of := selectorOf(t, object); of != nil {
			selectors++
			selector, err := metav1.LabelSelectorAsSelector(of)
			require.NoError(t, err)
			isOwn := strings.HasSuffix(key, "/"+console)
			assert.Equal(t, isOwn, selector.Matches(labels.Set(consolePod)), key)
			assert.False(t, isOwn && selector.Matches(labels.Set(serverPod)), key)
		}
	}
	assert.Equal(t, 12, selectors, "want 4 of the console, 5 of the server, and 3 of probes and runtimes")
}

// selectorOf returns the selector of an object, or nil.
func selectorOf(t *testing.T, object runtime.Object) *metav1.LabelSelector {
	t.Helper()
	switch object := object.(type) {
	case *appsv1.Deployment:
		return object.Spec.Selector
	case *corev1.Service:
		return &metav1.LabelSelector{MatchLabels: object.Spec.Selector}
	case *policyv1.PodDisruptionBudget:
		return object.Spec.Selector
	case *networkingv1.NetworkPolicy:
		return &object.Spec.PodSelector
	case *unstructured.Unstructured:
		var monitor struct {
			Spec struct {
				Selector *metav1.LabelSelector `json:"selector"`
			} `json:"spec"`
		}
		require.NoError(t, runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &monitor))
		return monitor.Spec.Selector
	}
	return nil
}

// Req: U-06
func TestGeneratedCertificateFitsTheURL(t *testing.T) {
	for url, host := range map[string]string{
		"https://console.example.com:30443": "console.example.com",
		"https://192.0.2.7":                 "192.0.2.7",
		"https://[2001:db8::7]:8443":        "2001:db8::7",
	} {
		objects, _ := renderChart(t, "console: {url: '"+url+"'}")
		data := find[corev1.Secret](t, objects, generatedTLS).Data
		assert.Len(t, data, 3, "the key of the CA must not be stored")
		pair, err := tls.X509KeyPair(data[corev1.TLSCertKey], data[corev1.TLSPrivateKeyKey])
		require.NoError(t, err)
		roots := x509.NewCertPool()
		require.True(t, roots.AppendCertsFromPEM(data["ca.crt"]))
		for _, name := range []string{host, console + "." + namespace + ".svc"} {
			_, err = pair.Leaf.Verify(x509.VerifyOptions{DNSName: name, Roots: roots, CurrentTime: pair.Leaf.NotAfter})
			assert.NoError(t, err, url)
		}
		assert.False(t, pair.Leaf.IsCA)
		assert.Less(t, pair.Leaf.NotAfter.Sub(pair.Leaf.NotBefore), 825*24*time.Hour, "an iPad refuses the certificate")
	}
}

// Req: U-06
func TestChartRefusesWrongConsoleValues(t *testing.T) {
	const url = "url: 'https://console.example.com', "
	for text, want := range map[string]string{
		"url: console.example.com":                           "must be like https://",
		"url: 'http://console.example.com'":                  "must be like https://",
		"url: 'https://example.com/console'":                 "without a path",
		"url: 'https://Console.example.com'":                 "in lower case",
		"url: 'https://192.0.2.7', ingress: {enabled: true}": "needs a host name",
		url + "oidc: {issuerURL: 'https://a.example'}":       "Set both",
		url + "oidc: {clientID: a}":                          "Set both",
		url + "oidc: {secret: a}":                            "Set both",
		url + "oidc: {issuerURL: 'http://a', clientID: a}":   "/console/oidc/issuerURL",
		url + "oidc: {scopes: [email]}":                      "/console/oidc/scopes",
		url + "service: {nodePort: 30443}":                   "Set console.service.type",
		url + "service: {type: ExternalName}":                "/console/service/type",
		url + "idleTimeout: 15 min":                          "/console/idleTimeout",
		url + "replicas: 1":                                  "replicas",
	} {
		_, _, err := RenderChart(chartDir, namespace, values(t, "console: {"+text+"}"))
		assert.ErrorContains(t, err, want, text)
	}
}

// Req: U-06
func TestDocumentedConsoleValuesWork(t *testing.T) {
	page := docs.Open(t, "../../docs/howto/share-the-console.md")
	objects, _ := renderChart(t, page.Block("^console:"))
	for _, volume := range find[appsv1.Deployment](t, objects, console).Spec.Template.Spec.Volumes {
		if volume.Secret != nil {
			assert.Regexp(t, `create secret \w+ `+volume.Secret.SecretName+" ", page.Block("helm upgrade"))
		}
	}
}

// Req: U-06, I-05
func TestUninstallHookMayRemoveTheConsole(t *testing.T) {
	const text = "{console: {url: 'https://console.example.com', ingress: {enabled: true}}, networkPolicies: {enabled: true}}"
	objects, hooks := renderChart(t, text)
	rules := find[rbacv1.ClusterRole](t, hooks, "fieldplane-uninstall").Rules
	checked := 0
	for key, object := range byName(t, objects) {
		if !strings.Contains(key, "/"+console) {
			continue
		}
		checked++
		metadata := object.(metav1.Object)
		assert.Equal(t, "fieldplane", metadata.GetLabels()["app.kubernetes.io/part-of"], key)
		resource, _ := meta.UnsafeGuessKindToResource(object.GetObjectKind().GroupVersionKind())
		for _, verb := range []string{"list", "delete"} {
			assert.True(t, slices.ContainsFunc(rules, func(rule rbacv1.PolicyRule) bool {
				named := len(rule.ResourceNames) == 0 || slices.Contains(rule.ResourceNames, metadata.GetName())
				return named && Grants(rule, resource.Group, resource.Resource, verb)
			}), "%s %s", verb, key)
		}
	}
	assert.Equal(t, 6, checked)
}

// The table lists all permissions of a station.
//
// Req: U-06, A-10
func TestStationOnlyReadsAndStops(t *testing.T) {
	const reads = "get list watch"
	role := find[rbacv1.ClusterRole](t, render(t, "base"), "fieldplane-station")
	have := map[string]map[string]string{physicalGroup: {}, talosGroup: {}}
	for _, rule := range role.Rules {
		require.Len(t, rule.APIGroups, 1)
		for _, resource := range rule.Resources {
			have[rule.APIGroups[0]][resource] += strings.Join(rule.Verbs, " ")
		}
	}
	assert.Equal(t, map[string]map[string]string{
		physicalGroup: {
			"alarms": reads, "controllers": reads, "controlmodules": reads, "deviceprofiles": reads, "devicescans": reads,
			"iomodules": reads, "journalrecords": reads, "units": reads,
			"iomodules/channels": "get", "units/tags": "get watch", "units/command": "create",
		},
		talosGroup: {"talosclusters": reads, "talosmachines": reads},
	}, have)
}

// Req: I-16, A-10
func TestOperatorStationIsStationPlusOperator(t *testing.T) {
	objects := render(t, "base")
	permissionsOf := func(role string) map[string]bool {
		granted := map[string]bool{}
		for _, rule := range find[rbacv1.ClusterRole](t, objects, role).Rules {
			for _, resource := range rule.Resources {
				for _, verb := range rule.Verbs {
					granted[verb+" "+resource+" in "+strings.Join(rule.APIGroups, ",")] = true
				}
			}
		}
		return granted
	}
	want := permissionsOf("fieldplane-station")
	maps.Copy(want, permissionsOf("fieldplane-unit-operator"))
	assert.Equal(t, want, permissionsOf("fieldplane-station-operator"))
}
