package kubernetesupgrade

import "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"

// The tests run the steps with package taloscluster, which imports this package.

// Phase is empty if the step is done.
func (o Outcome) Phase() v1alpha1.UpgradePhase { return o.phase }

func (o Outcome) Message() string { return o.message }
