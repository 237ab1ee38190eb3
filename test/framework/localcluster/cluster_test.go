//go:build extended

package localcluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// All tests of this package share one cluster.
var (
	shared   *Cluster
	testBins string
)

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "testpod" {
		os.Exit(testPod(os.Args[1:]))
	}
	flag.Parse()
	klog.LogToStderr(false)
	klog.SetOutput(io.Discard)
	os.Exit(runTests(m))
}

func runTests(m *testing.M) int {
	fail := func(err error) int {
		fmt.Fprintln(os.Stderr, "localcluster tests:", err)
		return 1
	}
	// t.TempDir is available only inside a test. The long name makes the cluster
	// use its fallback directory for unix sockets.
	dir, err := os.MkdirTemp("", "localcluster-"+strings.Repeat("x", 90))
	if err != nil {
		return fail(err)
	}
	defer os.RemoveAll(dir)
	if testBins, err = binaries(filepath.Join(dir, "bin")); err != nil {
		return fail(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	shared, err = Start(ctx, Options{
		Dir:    filepath.Join(dir, "cluster"),
		BinDir: testBins,
		Nodes: []Node{
			{Name: "node-a", Labels: map[string]string{"zone": "a"}},
			{Name: "node-b", Labels: map[string]string{"zone": "b"}},
		},
		// Long enough that only an annotation can cause a refresh.
		VolumeRefresh: time.Hour,
		Progress: func(step string, took time.Duration) {
			if took > 0 {
				fmt.Fprintf(os.Stderr, "%s: %s\n", step, took.Round(time.Millisecond))
			}
		},
	})
	if err != nil {
		return fail(err)
	}
	defer shared.Stop()
	return m.Run()
}

// binaries returns a directory with links to the control plane and to the test pods' binary.
func binaries(dir string) (string, error) {
	built, err := filepath.Abs("../../../_local/bin")
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	links := map[string]string{"testpod": self}
	for _, name := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl"} {
		links[name] = filepath.Join(built, name)
	}
	for name, target := range links {
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			return "", err
		}
	}
	return dir, nil
}

func kubectl(t *testing.T, args ...string) string {
	t.Helper()
	command := exec.CommandContext(t.Context(), filepath.Join(testBins, "kubectl"), args...)
	command.Env = append(os.Environ(), "KUBECONFIG="+shared.Kubeconfig())
	output, err := command.CombinedOutput()
	require.NoError(t, err, "kubectl %s: %s", strings.Join(args, " "), output)
	return string(output)
}

// newNamespace creates a namespace, waits for its ServiceAccount, and deletes
// the namespace when the test ends.
func newNamespace(t *testing.T) string {
	t.Helper()
	object, err := shared.Client().CoreV1().Namespaces().Create(t.Context(),
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"}}, metav1.CreateOptions{})
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = shared.Client().CoreV1().Namespaces().Delete(context.Background(), object.Name, metav1.DeleteOptions{})
	})
	within(time.Minute).For(t, "ServiceAccount default", func() bool {
		_, err := shared.Client().CoreV1().ServiceAccounts(object.Name).Get(t.Context(), "default", metav1.GetOptions{})
		return err == nil
	})
	return object.Name
}

// within returns a Wait for checks that ask the cluster.
func within(limit time.Duration) testkit.Wait {
	return testkit.Within(limit).Every(20 * time.Millisecond)
}

// servingPod returns a pod that serves on port 9080 of its own address. It
// mounts a ConfigMap and an optional Secret.
func servingPod(name string) *corev1.Pod {
	probe := func(path string) *corev1.Probe {
		return &corev1.Probe{
			ProbeHandler:  corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: path, Port: intstr.FromString("health")}},
			PeriodSeconds: 1, FailureThreshold: 1,
		}
	}
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PodSpec{
			TerminationGracePeriodSeconds: new(int64(20)),
			Containers: []corev1.Container{{
				Name: "main", Image: "registry.example/testpod:v1",
				Command: []string{"/usr/bin/testpod"},
				Args:    []string{"--listen=$(POD_IP):9080", "--file=/etc/test/config/config.json"},
				Env: []corev1.EnvVar{
					{Name: "POD_IP", ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "status.podIP"}}},
					{
						Name:      "POD_NAMESPACE",
						ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.namespace"}},
					},
					{Name: "CREDENTIALS", Value: "/etc/test/credentials/password"},
				},
				Ports: []corev1.ContainerPort{{Name: "health", ContainerPort: 9080}},
				VolumeMounts: []corev1.VolumeMount{
					{Name: "config", MountPath: "/etc/test/config"},
					{Name: "credentials", MountPath: "/etc/test/credentials"},
				},
				LivenessProbe:  probe("/livez"),
				ReadinessProbe: probe("/readyz"),
			}},
			Volumes: []corev1.Volume{
				{
					Name: "config",
					VolumeSource: corev1.VolumeSource{
						ConfigMap: &corev1.ConfigMapVolumeSource{LocalObjectReference: corev1.LocalObjectReference{Name: "config"}},
					},
				},
				{
					Name:         "credentials",
					VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: "credentials", Optional: new(true)}},
				},
			},
		},
	}
}

func idlePod(name string, args ...string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PodSpec{
			TerminationGracePeriodSeconds: new(int64(20)),
			Containers:                    []corev1.Container{{Name: "main", Image: "testpod", Args: args}},
		},
	}
}

func createConfigMap(t *testing.T, namespace, content string) {
	t.Helper()
	_, err := shared.Client().CoreV1().ConfigMaps(namespace).Create(t.Context(), &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: "config"}, Data: map[string]string{"config.json": content},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
}

func createPod(t *testing.T, namespace string, pod *corev1.Pod) {
	t.Helper()
	_, err := shared.Client().CoreV1().Pods(namespace).Create(t.Context(), pod, metav1.CreateOptions{})
	require.NoError(t, err)
}

// waitForPod returns the pod as soon as matches accepts it.
func waitForPod(t *testing.T, namespace, name, what string, matches func(*corev1.Pod) bool) *corev1.Pod {
	t.Helper()
	var pod *corev1.Pod
	defer func() {
		if t.Failed() && pod != nil {
			status, _ := json.MarshalIndent(pod.Status, "", "  ")
			t.Logf("pod %s/%s: %s", namespace, name, status)
		}
	}()
	within(time.Minute).For(t, "pod "+name+" "+what, func() bool {
		got, err := shared.Client().CoreV1().Pods(namespace).Get(t.Context(), name, metav1.GetOptions{})
		if err != nil {
			return false
		}
		pod = got
		return matches(pod)
	})
	return pod
}

func isReady(pod *corev1.Pod) bool { return conditionIs(pod, corev1.ConditionTrue) }

func conditionIs(pod *corev1.Pod, status corev1.ConditionStatus) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == status
	})
}

func waitPodDeleted(t *testing.T, namespace, name string, limit time.Duration) {
	t.Helper()
	within(limit).For(t, "pod "+name+" gone", func() bool {
		_, err := shared.Client().CoreV1().Pods(namespace).Get(t.Context(), name, metav1.GetOptions{})
		return apierrors.IsNotFound(err)
	})
}

func sendRequest(t *testing.T, method string, pod *corev1.Pod, path string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, "http://"+pod.Status.PodIP+":9080"+path, nil)
	require.NoError(t, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	if response.StatusCode != http.StatusOK {
		return response.Status
	}
	return string(body)
}

func pidOf(t *testing.T, pod *corev1.Pod) int {
	t.Helper()
	pid, err := strconv.Atoi(strings.TrimPrefix(pod.Status.ContainerStatuses[0].ContainerID, "process://"))
	require.NoError(t, err)
	return pid
}

func running(pid int) bool { return syscall.Kill(pid, 0) == nil }

func TestControlPlaneReportsStampedVersion(t *testing.T) {
	output := kubectl(t, "version")
	got := strings.Count(output, "v1.38.0")
	assert.Equal(t, 2, got, "kubectl version names v1.38.0 %d times, want client and server:\n%s", got, output)
}

func TestAggregatorPublishesAllRequestHeaders(t *testing.T) {
	configMap, err := shared.Client().CoreV1().ConfigMaps("kube-system").Get(t.Context(), "extension-apiserver-authentication",
		metav1.GetOptions{})
	require.NoError(t, err)
	for key, want := range map[string]string{
		"requestheader-allowed-names":        `["front-proxy-client"]`,
		"requestheader-uid-headers":          `["X-Remote-Uid"]`,
		"requestheader-username-headers":     `["X-Remote-User"]`,
		"requestheader-group-headers":        `["X-Remote-Group"]`,
		"requestheader-extra-headers-prefix": `["X-Remote-Extra-"]`,
	} {
		assert.Equal(t, want, configMap.Data[key], key)
	}
	assert.NotEqual(t, configMap.Data["client-ca-file"], configMap.Data["requestheader-client-ca-file"],
		"the front proxy's CA is the clients' CA: every user could pass for the aggregator")
}

// The aggregator reaches a server on loopback through a Service of type
// ExternalName. It sends the caller's identity in headers and authenticates with
// the front proxy's certificate.
func TestAggregatorReachesLoopbackServer(t *testing.T) {
	namespace := newNamespace(t)
	certPEM, keyPEM, err := shared.pki.cluster.issue(leafRequest{
		commonName: "aggregated", server: true, dnsNames: []string{"aggregated." + namespace + ".svc"},
	})
	require.NoError(t, err)
	certificate, err := tls.X509KeyPair(certPEM, keyPEM)
	require.NoError(t, err)
	frontProxy := x509.NewCertPool()
	frontProxy.AddCert(shared.pki.frontProxy.cert)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if request.URL.Path != "/apis/test.example/v1/whoami" {
			fmt.Fprint(w, `{"kind":"APIResourceList","apiVersion":"v1","groupVersion":"test.example/v1","resources":[]}`)
			return
		}
		_ = json.NewEncoder(w).Encode([]string{
			request.TLS.PeerCertificates[0].Subject.CommonName,
			request.Header.Get("X-Remote-User"),
			strings.Join(request.Header.Values("X-Remote-Group"), " "),
		})
	}))
	server.TLS = &tls.Config{
		Certificates: []tls.Certificate{certificate}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: frontProxy,
	}
	server.StartTLS()
	defer server.Close()
	port := server.Listener.Addr().(*net.TCPAddr).Port

	_, err = shared.Client().CoreV1().Services(namespace).Create(t.Context(), &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: "aggregated"},
		Spec:       corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: "127.0.0.1"},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	manifest := fmt.Sprintf(`{"apiVersion":"apiregistration.k8s.io/v1","kind":"APIService","metadata":{"name":"v1.test.example"},"spec":{
		"group":"test.example","version":"v1","groupPriorityMinimum":1000,"versionPriority":10,"caBundle":%q,
		"service":{"name":"aggregated","namespace":%q,"port":%d}}}`,
		base64.StdEncoding.EncodeToString(shared.pki.cluster.certPEM), namespace, port)
	const apiServices = "/apis/apiregistration.k8s.io/v1/apiservices"
	err = shared.Client().CoreV1().RESTClient().Post().AbsPath(apiServices).Body([]byte(manifest)).SetHeader("Content-Type",
		"application/json").Do(t.Context()).Error()
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = shared.Client().CoreV1().RESTClient().Delete().AbsPath(apiServices + "/v1.test.example").Do(context.Background()).Error()
	})
	cfg, err := shared.UserConfig("alice", "system:masters")
	require.NoError(t, err)
	client, err := kubernetes.NewForConfig(cfg)
	require.NoError(t, err)
	var last error
	var answer []byte
	within(time.Minute).For(t, "an answer through the aggregator", func() bool {
		answer, last = client.CoreV1().RESTClient().Get().AbsPath("/apis/test.example/v1/whoami").Do(t.Context()).Raw()
		return last == nil
	})
	assert.Equal(t, `["front-proxy-client","alice","system:masters system:authenticated"]`, strings.TrimSpace(string(answer)))
}

func whoAmI(t *testing.T, cfg *rest.Config) authenticationv1.UserInfo {
	t.Helper()
	client, err := kubernetes.NewForConfig(cfg)
	require.NoError(t, err)
	review, err := client.AuthenticationV1().SelfSubjectReviews().Create(t.Context(), &authenticationv1.SelfSubjectReview{},
		metav1.CreateOptions{})
	require.NoError(t, err)
	return review.Status.UserInfo
}

func TestCredentialsAuthenticateAsRequestedUser(t *testing.T) {
	t.Run("a user has its groups and no permissions of its own", func(t *testing.T) {
		cfg, err := shared.UserConfig("alice", "operators")
		require.NoError(t, err)
		info := whoAmI(t, cfg)
		assert.Equal(t, "alice", info.Username)
		assert.Contains(t, info.Groups, "operators")
		client, err := kubernetes.NewForConfig(cfg)
		require.NoError(t, err)
		_, err = client.CoreV1().Nodes().List(t.Context(), metav1.ListOptions{})
		assert.True(t, apierrors.IsForbidden(err), "listing nodes: %v, want it forbidden", err)
	})
	t.Run("a ServiceAccount's kubeconfig is good for more than 30 days", func(t *testing.T) {
		path, err := shared.ServiceAccountKubeconfig(t.Context(), "kube-system", "default")
		require.NoError(t, err)
		cfg, err := clientcmd.BuildConfigFromFlags("", path)
		require.NoError(t, err)
		assert.Equal(t, "system:serviceaccount:kube-system:default", whoAmI(t, cfg).Username)
		assert.GreaterOrEqual(t, time.Until(tokenExpiry(t, cfg.BearerToken)), 30*24*time.Hour)
	})
}

func TestPodRunsAsProcessOnOwnAddress(t *testing.T) {
	namespace := newNamespace(t)
	createConfigMap(t, namespace, "one")
	createPod(t, namespace, servingPod("first"))
	createPod(t, namespace, servingPod("second"))
	pod := waitForPod(t, namespace, "first", "Ready", isReady)
	other := waitForPod(t, namespace, "second", "Ready", isReady)

	ip := netip.MustParseAddr(pod.Status.PodIP)
	assert.True(t, netip.MustParsePrefix("127.64.0.0/10").Contains(ip), "podIP is %s", ip)
	assert.NotEqual(t, other.Status.PodIP, pod.Status.PodIP)
	assert.Equal(t, "one", sendRequest(t, http.MethodGet, pod, "/file"), "want the ConfigMap's content")
	assert.Equal(t, namespace, sendRequest(t, http.MethodGet, pod, "/env/POD_NAMESPACE"))
	got := sendRequest(t, http.MethodGet, pod, "/env/CREDENTIALS")
	assert.True(t, strings.HasSuffix(got, "/volumes/credentials/password"), "CREDENTIALS is %q, want it below the pod's volume", got)
	assert.Equal(t, "testpod started\n", kubectl(t, "logs", "-n", namespace, "first"))

	t.Run("an annotation brings a changed ConfigMap and a new Secret at once", func(t *testing.T) {
		update := fmt.Appendf(nil, `{"data":{"config.json":%q}}`, "two")
		_, err := shared.Client().CoreV1().ConfigMaps(namespace).Patch(t.Context(), "config", types.MergePatchType, update,
			metav1.PatchOptions{})
		require.NoError(t, err)
		_, err = shared.Client().CoreV1().Secrets(namespace).Create(t.Context(), &corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Name: "credentials"}, StringData: map[string]string{"password": "secret"},
		}, metav1.CreateOptions{})
		require.NoError(t, err)
		began := time.Now()
		credentials := sendRequest(t, http.MethodGet, pod, "/env/CREDENTIALS")
		try := 0
		within(30*time.Second).For(t, "the new content", func() bool {
			// The node may receive the annotation before the Secret, so set a
			// new annotation on each try.
			try++
			_, err := shared.Client().CoreV1().Pods(namespace).Patch(t.Context(), "first", types.MergePatchType,
				fmt.Appendf(nil, `{"metadata":{"annotations":{"hash":"2","try":"%d"}}}`, try), metav1.PatchOptions{})
			password, _ := os.ReadFile(credentials)
			require.NoError(t, err)
			return string(password) == "secret" && sendRequest(t, http.MethodGet, pod, "/file") == "two"
		})
		t.Logf("after %s", time.Since(began).Round(time.Millisecond))
		assert.Equal(t, "one", sendRequest(t, http.MethodGet, other, "/file"))
		// A status update must not restore the old annotations.
		sendRequest(t, http.MethodPost, pod, "/readyz")
		changed := waitForPod(t, namespace, "first", "not Ready", func(pod *corev1.Pod) bool {
			return conditionIs(pod, corev1.ConditionFalse)
		})
		assert.Equal(t, "2", changed.Annotations["hash"])
		assert.Zero(t, changed.Status.ContainerStatuses[0].RestartCount)
	})
	t.Run("a failed liveness probe restarts the process on the same address", func(t *testing.T) {
		pid := pidOf(t, other)
		sendRequest(t, http.MethodPost, other, "/livez")
		again := waitForPod(t, namespace, "second", "restarted and Ready", func(pod *corev1.Pod) bool {
			return pod.Status.ContainerStatuses[0].RestartCount == 1 && isReady(pod)
		})
		assert.False(t, running(pid), "process %d still runs", pid)
		assert.Equal(t, other.Status.PodIP, again.Status.PodIP)
		got := kubectl(t, "logs", "-n", namespace, "second", "--previous")
		assert.True(t, strings.HasSuffix(got, "testpod ended\n"), "the previous log is %q", got)
	})
	t.Run("a killed process is started again", func(t *testing.T) {
		_ = syscall.Kill(pidOf(t, pod), syscall.SIGKILL)
		waitForPod(t, namespace, "first", "restarted", func(pod *corev1.Pod) bool {
			return pod.Status.ContainerStatuses[0].RestartCount == 1 && isReady(pod)
		})
	})
	t.Run("a pod with a missing ConfigMap waits for it", func(t *testing.T) {
		pod := servingPod("waiting")
		pod.Spec.Volumes[0].ConfigMap.Name = "later"
		createPod(t, namespace, pod)
		waitForPod(t, namespace, "waiting", "waiting for the ConfigMap", func(pod *corev1.Pod) bool {
			return len(pod.Status.ContainerStatuses) == 1 && pod.Status.ContainerStatuses[0].State.Waiting != nil &&
				strings.Contains(pod.Status.ContainerStatuses[0].State.Waiting.Message, `"later" not found`)
		})
		_, err := shared.Client().CoreV1().ConfigMaps(namespace).Create(t.Context(), &corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Name: "later"}, Data: map[string]string{"config.json": "late"},
		}, metav1.CreateOptions{})
		require.NoError(t, err)
		waitForPod(t, namespace, "waiting", "Ready", isReady)
	})
}

func TestPodsStopWithinGracePeriod(t *testing.T) {
	namespace := newNamespace(t)
	tests := []struct {
		name  string
		args  []string
		grace int64
		// gone limits how long process and object may remain; notBefore is the
		// earliest end.
		gone, notBefore time.Duration
	}{
		{name: "ends-by-itself-long-before-its-grace-period", grace: 60, gone: 20 * time.Second},
		{
			name:      "ignores-sigterm-and-is-killed-after-its-grace-period",
			args:      []string{"--ignore-term"},
			grace:     2,
			gone:      20 * time.Second,
			notBefore: 1900 * time.Millisecond,
		},
		{name: "is-killed-at-once-without-grace", args: []string{"--ignore-term"}, grace: 0, gone: 20 * time.Second},
	}
	for _, test := range tests {
		createPod(t, namespace, idlePod(test.name, test.args...))
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			pid := pidOf(t, waitForPod(t, namespace, test.name, "Ready", isReady))
			within(20*time.Second).For(t, "a program that handles signals", func() bool {
				return kubectl(t, "logs", "-n", namespace, test.name) == "testpod started\n"
			})
			began := time.Now()
			err := shared.Client().CoreV1().Pods(namespace).Delete(t.Context(), test.name,
				metav1.DeleteOptions{GracePeriodSeconds: &test.grace})
			require.NoError(t, err)
			within(test.gone).For(t, "the process's end", func() bool { return !running(pid) })
			waitPodDeleted(t, namespace, test.name, test.gone)
			assert.GreaterOrEqual(t, time.Since(began), test.notBefore)
		})
	}
	t.Run("a pod recreated under the same name starts", func(t *testing.T) {
		createPod(t, namespace, idlePod("again", "--ignore-term"))
		first := waitForPod(t, namespace, "again", "Ready", isReady)
		err := shared.Client().CoreV1().Pods(namespace).Delete(t.Context(), "again", metav1.DeleteOptions{GracePeriodSeconds: new(int64)})
		require.NoError(t, err)
		createPod(t, namespace, idlePod("again"))
		second := waitForPod(t, namespace, "again", "Ready", func(pod *corev1.Pod) bool { return pod.UID != first.UID && isReady(pod) })
		assert.False(t, running(pidOf(t, first)), "the first pod's process still runs")
		assert.NotEqual(t, pidOf(t, second), pidOf(t, first))
	})
}

func TestExitCodeDeterminesPodPhase(t *testing.T) {
	namespace := newNamespace(t)
	for _, test := range []struct {
		name  string
		args  []string
		phase corev1.PodPhase
	}{
		{"code-0-succeeds", []string{"--exit=0"}, corev1.PodSucceeded},
		{"code-3-fails", []string{"--exit=3"}, corev1.PodFailed},
	} {
		t.Run(test.name, func(t *testing.T) {
			pod := idlePod(test.name, test.args...)
			pod.Spec.RestartPolicy = corev1.RestartPolicyNever
			createPod(t, namespace, pod)
			waitForPod(t, namespace, test.name, string(test.phase), func(pod *corev1.Pod) bool { return pod.Status.Phase == test.phase })
		})
	}
	t.Run("a failing program is started again and again", func(t *testing.T) {
		createPod(t, namespace, idlePod("crashing", "--exit=1"))
		waitForPod(t, namespace, "crashing", "restarted twice", func(pod *corev1.Pod) bool {
			return len(pod.Status.ContainerStatuses) == 1 && pod.Status.ContainerStatuses[0].RestartCount >= 2
		})
	})
	t.Run("a program that does not exist is named", func(t *testing.T) {
		pod := idlePod("nothing")
		pod.Spec.Containers[0].Image = "registry.example/nothing:v1"
		createPod(t, namespace, pod)
		waitForPod(t, namespace, "nothing", "waiting", func(pod *corev1.Pod) bool {
			return len(pod.Status.ContainerStatuses) == 1 && pod.Status.ContainerStatuses[0].State.Waiting != nil &&
				strings.Contains(pod.Status.ContainerStatuses[0].State.Waiting.Message, `no program "nothing"`)
		})
	})
}

func TestPodGetsServiceAccountToken(t *testing.T) {
	namespace := newNamespace(t)
	pod := idlePod("token")
	pod.Spec.Containers[0].Args = []string{"--listen=$(POD_IP):9080", "--file=/var/run/secrets/kubernetes.io/serviceaccount/token"}
	pod.Spec.Containers[0].Env = []corev1.EnvVar{{
		Name: "POD_IP", ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "status.podIP"}},
	}}
	createPod(t, namespace, pod)
	created := waitForPod(t, namespace, "token", "Ready", isReady)
	var token string
	within(time.Minute).For(t, "the token", func() bool {
		response, err := http.Get("http://" + created.Status.PodIP + ":9080/file")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		content, err := io.ReadAll(response.Body)
		token = string(content)
		return err == nil && response.StatusCode == http.StatusOK
	})
	cfg := rest.AnonymousClientConfig(shared.AdminConfig())
	cfg.BearerToken = token
	info := whoAmI(t, cfg)
	assert.Equal(t, "system:serviceaccount:"+namespace+":default", info.Username)
	got := info.Extra["authentication.kubernetes.io/pod-name"]
	assert.True(t, slices.Equal(got, []string{"token"}), "the token is bound to pod %v", got)
}

func TestSchedulerHonoursNodeLabels(t *testing.T) {
	namespace := newNamespace(t)
	for zone, node := range map[string]string{"a": "node-a", "b": "node-b"} {
		pod := idlePod("zone-" + zone)
		pod.Spec.NodeSelector = map[string]string{"zone": zone}
		createPod(t, namespace, pod)
		got := waitForPod(t, namespace, "zone-"+zone, "Ready", isReady).Spec.NodeName
		assert.Equal(t, node, got, "the pod of zone %s runs on %s", zone, got)
	}
}

func TestNodeCanBeAddedLostRestoredAndRemoved(t *testing.T) {
	namespace := newNamespace(t)
	require.NoError(t, shared.AddNode(t.Context(), "node-c", map[string]string{"zone": "c"}))
	pod := servingPod("on-c")
	pod.Spec.NodeSelector = map[string]string{"zone": "c"}
	createConfigMap(t, namespace, "one")
	createPod(t, namespace, pod)
	created := waitForPod(t, namespace, "on-c", "Ready", isReady)

	require.NoError(t, shared.LoseNode("node-c"))
	sendRequest(t, http.MethodPost, created, "/readyz")
	time.Sleep(3 * time.Second)
	got := waitForPod(t, namespace, "on-c", "still there", func(*corev1.Pod) bool { return true })
	assert.True(t, isReady(got), "a lost node reported that its pod is not Ready any more")
	assert.True(t, running(pidOf(t, created)), "the process of a lost node ended")
	require.NoError(t, shared.RestoreNode(t.Context(), "node-c"))
	back := waitForPod(t, namespace, "on-c", "not Ready", func(pod *corev1.Pod) bool { return conditionIs(pod, corev1.ConditionFalse) })
	assert.Equal(t, pidOf(t, created), pidOf(t, back), "the process was started again when the node came back")
	assert.Zero(t, back.Status.ContainerStatuses[0].RestartCount)

	require.NoError(t, shared.RemoveNode(t.Context(), "node-c"))
	assert.False(t, running(pidOf(t, created)), "the process outlived its node")
	waitPodDeleted(t, namespace, "on-c", time.Minute)
	_, err := shared.Client().CoreV1().Nodes().Get(t.Context(), "node-c", metav1.GetOptions{})
	assert.True(t, apierrors.IsNotFound(err), "getting the node: %v, want NotFound", err)
}

func TestNamespaceDeletionStopsDeploymentProcesses(t *testing.T) {
	namespace := newNamespace(t)
	template := idlePod("")
	template.Labels = map[string]string{"app": "test"}
	_, err := shared.Client().AppsV1().Deployments(namespace).Create(t.Context(), &appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Name: "test"},
		Spec: appsv1.DeploymentSpec{
			Replicas: new(int32(2)),
			Selector: &metav1.LabelSelector{MatchLabels: template.Labels},
			Template: corev1.PodTemplateSpec{ObjectMeta: template.ObjectMeta, Spec: template.Spec},
		},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	within(time.Minute).For(t, "two available replicas", func() bool {
		deployment, err := shared.Client().AppsV1().Deployments(namespace).Get(t.Context(), "test", metav1.GetOptions{})
		require.NoError(t, err)
		return deployment.Status.AvailableReplicas == 2
	})
	pods, err := shared.Client().CoreV1().Pods(namespace).List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	require.NoError(t, shared.Client().CoreV1().Namespaces().Delete(t.Context(), namespace, metav1.DeleteOptions{}))
	within(time.Minute).For(t, "the namespace's end", func() bool {
		_, err := shared.Client().CoreV1().Namespaces().Get(t.Context(), namespace, metav1.GetOptions{})
		return apierrors.IsNotFound(err)
	})
	for _, pod := range pods.Items {
		assert.False(t, running(pidOf(t, &pod)), "the process of %s still runs", pod.Name)
	}
}

func TestRestartKeepsPodsAndCredentials(t *testing.T) {
	options := Options{Dir: t.TempDir(), BinDir: testBins, Nodes: []Node{{Name: "node-1"}}}
	start := func() (*Cluster, time.Duration) {
		began := time.Now()
		cluster, err := Start(t.Context(), options)
		require.NoError(t, err)
		t.Cleanup(cluster.Stop)
		return cluster, time.Since(began)
	}
	cluster, _ := start()
	_, err := Start(t.Context(), options)
	assert.ErrorContains(t, err, "already runs", "a second cluster on the same directory")
	pod, err := cluster.Client().CoreV1().Pods("default").Create(t.Context(), idlePod("stays"), metav1.CreateOptions{})
	require.NoError(t, err)
	isRunning := func(c *Cluster, restarts int32) func() bool {
		return func() bool {
			got, err := c.Client().CoreV1().Pods("default").Get(t.Context(), "stays", metav1.GetOptions{})
			require.NoError(t, err)
			pod = got
			return isReady(got) && got.Status.ContainerStatuses[0].RestartCount == restarts
		}
	}
	within(time.Minute).For(t, "the pod Ready", isRunning(cluster, 0))
	kubeconfig, err := cluster.ServiceAccountKubeconfig(t.Context(), "kube-system", "default")
	require.NoError(t, err)
	pids := []int{pidOf(t, pod)}
	for _, component := range cluster.components {
		pids = append(pids, component.Pid())
	}
	cluster.Stop()
	for _, pid := range pids {
		assert.False(t, running(pid), "process %d still runs after Stop", pid)
	}
	assert.NoError(t, cluster.Err(), "Stop counts as a failure")

	again, took := start()
	t.Logf("second start: %s", took.Round(time.Millisecond))
	within(time.Minute).For(t, "the pod restarted", isRunning(again, 1))
	cfg, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	require.NoError(t, err)
	assert.Equal(t, "system:serviceaccount:kube-system:default", whoAmI(t, cfg).Username)
}

func TestStartReportsFailedComponent(t *testing.T) {
	_, err := Start(t.Context(), Options{
		Dir: t.TempDir(), BinDir: testBins, ExtraArgs: map[string][]string{"kube-apiserver": {"--no-such-flag"}},
	})
	require.ErrorContains(t, err, "kube-apiserver ended by itself")
	assert.ErrorContains(t, err, "no-such-flag")
}
