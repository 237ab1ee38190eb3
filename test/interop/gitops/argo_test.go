//go:build extended

package gitops

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

const (
	argoBinary = repo + "/_local/bin/argo"
	argoPatch  = repo + "/artifacts/argocd/argocd-cm.yaml"
)

// argo is an Application. The program in the directory argo explains its settings, requests and responses.
type argo struct {
	requests  *json.Encoder
	responses *json.Decoder
}

type argoSettings struct {
	Kubeconfig, Namespace    string
	WholeCluster, ServerSide bool
	Config                   map[string]string
}

type argoResponse struct {
	Error     string
	OutOfSync []string
	Health    struct{ Status, Message string }
}

// shippedConfig returns the data that fieldplane adds to argocd-cm.
func shippedConfig(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile(argoPatch)
	require.NoError(t, err)
	var config corev1.ConfigMap
	require.NoError(t, yaml.UnmarshalStrict(text, &config))
	return config.Data
}

func startArgo(t *testing.T, settings argoSettings) *argo {
	t.Helper()
	settings.Config = shippedConfig(t)
	argument, err := json.Marshal(settings)
	require.NoError(t, err)
	command := exec.Command(argoBinary, string(argument))
	// kubectl keeps its cache in the home directory.
	command.Env = append(os.Environ(), "HOME="+t.TempDir())
	var log strings.Builder
	command.Stderr = &log
	input, err := command.StdinPipe()
	require.NoError(t, err)
	output, err := command.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, command.Start())
	t.Cleanup(func() { assert.NoError(t, errors.Join(input.Close(), command.Wait()), &log) })
	return &argo{requests: json.NewEncoder(input), responses: json.NewDecoder(output)}
}

func (a *argo) call(verb string, objects commit) (response argoResponse, err error) {
	if err := a.requests.Encode(map[string]any{"Verb": verb, "Objects": objects}); err != nil {
		return response, err
	}
	if err := a.responses.Decode(&response); err != nil || response.Error == "" {
		return response, err
	}
	return response, errors.New(response.Error)
}

func (a *argo) sync(c commit, force bool) error {
	verb := "sync"
	if force {
		verb = "force"
	}
	_, err := a.call(verb, c)
	return err
}

func (a *argo) diff(c commit) ([]string, error) {
	response, err := a.call("diff", c)
	return response.OutOfSync, err
}
