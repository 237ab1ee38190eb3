package scenario

import (
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// outOfService returns an override that outlasts the scenario.
func outOfService(unit Unit, device int) history.Override {
	return history.Override{Type: v1alpha1.OverrideOutOfService, Unit: unit.Name, Module: moduleName(device), For: time.Hour}
}
