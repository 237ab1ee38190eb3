//go:build extended

package rbac

import (
	"bufio"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/fieldplane/fieldplane/test/deploy"
	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// account is the user name of the server in the host cluster.
const account = "system:serviceaccount:" + installation.Namespace + ":" + installation.ServiceAccount

// auditPolicy logs every request of the server with its authorization decision. Long-running requests, such as watches,
// are logged when they start.
const auditPolicy = `apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: Metadata
  users: ["` + account + `"]
- level: None
`

// request is one line of the audit log.
type request struct {
	Verb      string `json:"verb"`
	URI       string `json:"requestURI"`
	ObjectRef struct {
		APIGroup    string `json:"apiGroup"`
		Resource    string `json:"resource"`
		Subresource string `json:"subresource"`
		Namespace   string `json:"namespace"`
		Name        string `json:"name"`
	} `json:"objectRef"`
	Annotations map[string]string `json:"annotations"`
}

func (r request) forbidden() bool {
	return r.Annotations["authorization.k8s.io/decision"] == "forbid"
}

func (r request) String() string { return r.Verb + " " + r.URI }

// coveredBy reports whether the rule allows this request. An empty namespace matches all namespaces.
func (r request) coveredBy(rule rbacv1.PolicyRule, namespace string) bool {
	resource := r.ObjectRef.Resource
	if r.ObjectRef.Subresource != "" {
		resource += "/" + r.ObjectRef.Subresource
	}
	return resource != "" && deploy.Grants(rule, r.ObjectRef.APIGroup, resource, r.Verb) &&
		(namespace == "" || namespace == r.ObjectRef.Namespace) &&
		(len(rule.ResourceNames) == 0 || slices.Contains(rule.ResourceNames, r.ObjectRef.Name))
}

// auditLog reads the audit log while the kube-apiserver writes it.
type auditLog struct {
	policy, file string
}

func newAuditLog(t *testing.T) *auditLog {
	t.Helper()
	dir := t.TempDir()
	a := &auditLog{policy: filepath.Join(dir, "policy.yaml"), file: filepath.Join(dir, "audit.log")}
	require.NoError(t, os.WriteFile(a.policy, []byte(auditPolicy), 0o600))
	return a
}

// args returns the flags for the kube-apiserver. In blocking mode it logs a request before it responds.
func (a *auditLog) args() []string {
	return []string{"--audit-policy-file=" + a.policy, "--audit-log-path=" + a.file, "--audit-log-mode=blocking"}
}

// end returns the current length of the log.
func (a *auditLog) end(t *testing.T) int64 {
	t.Helper()
	info, err := os.Stat(a.file)
	require.NoError(t, err)
	return info.Size()
}

// since returns the requests that were logged after this position.
func (a *auditLog) since(t *testing.T, position int64) []request {
	t.Helper()
	file, err := os.Open(a.file)
	require.NoError(t, err)
	defer file.Close()
	_, err = file.Seek(position, 0)
	require.NoError(t, err)
	var requests []request
	scanner := bufio.NewScanner(file)
	scanner.Buffer(nil, 1<<20)
	for scanner.Scan() {
		var r request
		if err := json.Unmarshal(scanner.Bytes(), &r); err != nil {
			// The first line and the last one may be incomplete.
			continue
		}
		requests = append(requests, r)
	}
	require.NoError(t, scanner.Err())
	return requests
}
