package app

import (
	"bytes"
	"context"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	batchv1 "k8s.io/api/batch/v1"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/pkg/backup"
	"github.com/fieldplane/fieldplane/pkg/backup/backuptest"
	"github.com/fieldplane/fieldplane/pkg/etcd"
)

// parses checks that the program accepts the arguments.
func parses(t *testing.T, args []string) {
	t.Helper()
	root := NewCommand(t.Context())
	command, rest, err := root.Find(args)
	if err != nil || command == root {
		t.Errorf("%q is no command: %v", args, err)
		return
	}
	if err := command.ParseFlags(rest); err != nil {
		t.Errorf("%q: %v", args, err)
		return
	}
	assert.NoError(t, command.ValidateArgs(command.Flags().Args()), "%q", args)
}

// TestDocumentedSnapshotCommandsExist parses the commands in docs/howto/backup.md and in its Job.
func TestDocumentedSnapshotCommandsExist(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/howto/backup.md")
	require.NoError(t, err)
	section := string(manual)
	typed := regexp.MustCompile(`(?m)^ *fieldplane-apiserver (.+)$`).FindAllStringSubmatch(section, -1)
	require.GreaterOrEqual(t, len(typed), 3)
	for _, line := range typed {
		parses(t, strings.Fields(line[1]))
	}
	_, example, _ := strings.Cut(section, "```yaml\napiVersion: batch/v1\n")
	example, _, _ = strings.Cut(example, "```")
	var job batchv1.Job
	require.NoError(t, yaml.UnmarshalStrict([]byte(example), &job))
	pod := job.Spec.Template.Spec
	parses(t, pod.Containers[0].Args)

	// The example must match the manifests.
	deployment, err := os.ReadFile("../../../artifacts/deploy/base/deployment.yaml")
	require.NoError(t, err)
	for _, same := range []string{
		"--data-dir=/var/lib/fieldplane/store", "mountPath: /var/lib/fieldplane\n", "claimName: fieldplane-apiserver\n",
		"runAsUser: 65532\n", "fsGroup: 65532\n",
	} {
		if !strings.Contains(example, same) {
			assert.Contains(t, pod.Containers[0].Args, same)
		}
		assert.Contains(t, string(deployment), same)
	}
}

// Req: A-02
func TestSnapshotOnStandardOutputIsVerified(t *testing.T) {
	whole := backuptest.Complete("store")
	stream := func(data []byte) etcd.Stream {
		return func(_ context.Context, w io.Writer) error {
			_, err := w.Write(data)
			return err
		}
	}
	var out bytes.Buffer
	require.NoError(t, save(t.Context(), stream(whole), "-", &out))
	assert.Equal(t, whole, out.Bytes())
	assert.ErrorIs(t, save(t.Context(), stream(whole[1:]), "-", &out), backup.ErrIncomplete)
}

// Req: A-02
func TestSnapshotErrorsNameFlag(t *testing.T) {
	dir := t.TempDir()
	for _, tc := range []struct{ args, says string }{
		{"save " + dir + " --data-dir=" + dir, "--offline"},
		{"save " + dir + " --offline --data-dir=" + dir, "contains no store"},
		{"save " + dir + " --offline --etcd-servers=http://192.0.2.1:2379", "--offline"},
		{"save " + dir + " --etcd-servers=https://192.0.2.1:2379 --etcd-cafile=" + dir + "/absent", "--etcd-cafile"},
		{"restore cluster-a.b-1/20260301T120000Z.db.age --volume=" + dir, "is not a backup of the store"},
		{"restore store-1/20260301T120000Z.db.age --volume=" + dir, "--identity"},
		{"mark", "--etcd-servers"},
		{"restore " + dir + "/absent.db --data-dir=" + dir, "absent.db"},
	} {
		command := newSnapshotCommand(clocktesting.NewFakePassiveClock(time.Now()))
		command.SetArgs(strings.Fields(tc.args))
		command.SilenceErrors = true
		assert.ErrorContains(t, command.ExecuteContext(t.Context()), tc.says, tc.args)
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Empty(t, left)
}
