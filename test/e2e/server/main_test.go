//go:build extended

// Package server tests what happens when the server is stopped, killed or misconfigured: it loses no acknowledged write, stops in order,
// and reports what is wrong. The tests run one after the other on one cluster.
package server

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// env is the cluster that all tests of this package share. A test may leave the server in any state.
var env *harness.Env

func TestMain(m *testing.M) {
	os.Exit(harness.Run(m, harness.Options{
		// At this verbosity, the server logs the steps of a stop.
		ServerArgs: []string{"--v=1"},
	}, func(started *harness.Env) { env = started }))
}

// ensureRunning starts the installation's server if necessary, and waits until the aggregator routes to it.
func ensureRunning(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	server := env.Installation.Server()
	select {
	case <-server.Done():
		require.NoError(t, env.Installation.StartServer(ctx))
	default:
	}
	require.NoError(t, env.Installation.WaitAvailable(ctx))
}

// ensureStopped stops the installation's server if it runs.
func ensureStopped(t *testing.T) {
	t.Helper()
	env.Installation.Stop(t.Context())
}
