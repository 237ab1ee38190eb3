package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/fieldplane/fieldplane/test/framework/localcluster/child"
)

// consoleLink matches the link that opens a console.
var consoleLink = regexp.MustCompile(`http://127\.0\.0\.1:\d+/\S+`)

// startConsole starts the operator console, and returns its link. The link works once, so only the user may open it.
func startConsole(paths localPaths) (*child.Process, string, error) {
	log, err := os.Create(filepath.Join(paths.logs, "console.log"))
	if err != nil {
		return nil, "", err
	}
	defer log.Close()
	console, err := child.Start(child.Spec{
		Name: "console", Path: filepath.Join(paths.bin, "kubectl-fieldplane"), Output: log,
		Args: []string{"console", "--kubeconfig", paths.kubeconfig, "-n", exampleNamespace},
	})
	if err != nil {
		return nil, "", err
	}
	for limit := time.After(time.Minute); ; {
		select {
		case <-time.After(20 * time.Millisecond):
			if link := consoleLink.FindString(child.Tail(log.Name(), 10)); link != "" {
				return console, link, nil
			}
			continue
		case <-console.Done():
		case <-limit:
		}
		console.Kill()
		return nil, "", fmt.Errorf("the console printed no link, see %s", log.Name())
	}
}
