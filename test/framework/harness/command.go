package harness

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	typed "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
)

// outcomeLimit is longer than the time after which a command expires.
const outcomeLimit = 15 * time.Second

// Command sends a command to a Unit and waits for its outcome. A busy server first responds only that it has accepted
// the command. Command then asks again with the same ID.
func Command(ctx context.Context, units typed.UnitInterface, unit string, spec v1alpha1.UnitCommandSpec) (*v1alpha1.UnitCommand, error) {
	for began := time.Now(); ; {
		response, err := units.Command(ctx, unit, &v1alpha1.UnitCommand{Spec: spec}, metav1.CreateOptions{})
		if err != nil || response.Status.Record.Outcome != v1alpha1.CommandAccepted || time.Since(began) > outcomeLimit {
			return response, err
		}
		spec.ID = response.Status.Record.ID
	}
}
