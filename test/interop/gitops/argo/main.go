// The program argo is one Application of Argo CD 3.2: it uses gitops-engine as Argo CD's controller does. It has its own module, because
// gitops-engine does not compile with our version of Kubernetes.
//
//	argo SETTINGS
//
// It reads requests as JSON from standard input, and writes a response for each.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/argoproj/gitops-engine/pkg/health"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

type settings struct {
	Kubeconfig string
	// Namespace is the name and the destination of the Application.
	Namespace string
	// WholeCluster caches all objects, as Argo CD does by default. Otherwise the cache has what the account may read in the namespace.
	WholeCluster bool
	// ServerSide is ServerSideApply=true with ServerSideDiff=true.
	ServerSide bool
	// Config is the data of the ConfigMap argocd-cm.
	Config map[string]string
}

type request struct {
	// Verb is diff, sync, force or health.
	Verb    string
	Objects []*unstructured.Unstructured
}

type response struct {
	Error     string
	OutOfSync []string
	// Health is that of the first object.
	Health *health.HealthStatus
}

func main() {
	if err := serve(); !errors.Is(err, io.EOF) {
		fmt.Fprintln(os.Stderr, "argo:", err)
		os.Exit(1)
	}
}

func serve() error {
	var s settings
	if err := json.Unmarshal([]byte(os.Args[len(os.Args)-1]), &s); err != nil {
		return fmt.Errorf("settings: %w", err)
	}
	app, err := newApplication(s)
	if err != nil {
		return err
	}
	requests := json.NewDecoder(os.Stdin)
	for {
		var in request
		if err := requests.Decode(&in); err != nil {
			return err
		}
		var out response
		switch in.Verb {
		case "health":
			out.Health, err = health.GetResourceHealth(in.Objects[0], healthChecks(s.Config))
		case "diff":
			out.OutOfSync, err = app.outOfSync(in.Objects)
		default:
			err = app.sync(in.Objects, in.Verb == "force")
		}
		if err != nil {
			out.Error = err.Error()
		}
		if err := json.NewEncoder(os.Stdout).Encode(out); err != nil {
			return err
		}
	}
}
