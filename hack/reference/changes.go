package main

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/talos/effect"
)

func writeChanges(out *bytes.Buffer) error {
	for _, rule := range effect.Rules() {
		reason := rule.Reason
		if rule.Fix != "" {
			reason += ". " + rule.Fix
		}
		fmt.Fprintf(out, "| `%s` | %s | %s | %s |\n", strings.Join(rule.Paths, "`, `"), rule.When.Text, rule.Class, reason)
	}
	return nil
}
