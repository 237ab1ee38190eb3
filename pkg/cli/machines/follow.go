package machines

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

// deniedRetryTime is how long a follower retries while each read is denied with 401 or 403. The work may restart the kube-apiserver,
// which then denies requests until it has loaded its RBAC roles.
const deniedRetryTime = time.Minute

// progress is the state of work that a command waits for.
type progress struct {
	done bool
	// text is the current step.
	text string
	// needsUser is true if the text ends with a command that lets the work continue.
	needsUser bool
	// failure is the reason why the work cannot continue.
	failure error
}

// follower polls the server until an operation, such as a reboot, is done. It keeps polling after most errors, because the server has
// stored the operation and continues it after an outage.
type follower struct {
	connection.Environment
	frontend.Target

	timeout time.Duration
	// request names the object that is read, for the error message if a read fails.
	request frontend.MachineRequest
	// unfinished and advice are the two parts of the error after a timeout. An example of unfinished is "the machine is not back".
	unfinished, advice string
}

// follow prints the progress until the work is done, and returns the time that it took.
func (f follower) follow(ctx context.Context, read func(context.Context) (progress, error)) (string, error) {
	started := f.Clock.Now()
	progressLine := f.NewProgress()
	defer progressLine.End()
	lastWarning := ""
	lastNotDeniedAt := started
	for {
		current, err := read(ctx)
		now := f.Clock.Now()
		if !apierrors.IsForbidden(err) && !apierrors.IsUnauthorized(err) {
			lastNotDeniedAt = now
		}
		// A 404 means that the object is deleted, unless the whole API is missing at the moment.
		deleted := apierrors.IsNotFound(err) && !frontend.NotServed(err)
		deniedTooLong := now.Sub(lastNotDeniedAt) >= deniedRetryTime
		switch {
		case deleted || deniedTooLong:
			return "", f.request.Explain(err)
		case err != nil:
			progressLine.Show("no response from the server; retrying")
		case current.failure != nil:
			return "", current.failure
		case current.done:
			return terminal.Age(now, metav1.NewTime(started)), nil
		case current.needsUser && current.text != lastWarning:
			// Print each new request to the user once as a warning, because the progress line is visible only on a terminal.
			lastWarning = current.text
			progressLine.End()
			f.Warn("%s", current.text)
		default:
			progressLine.Show(frontend.Clean(current.text))
		}
		if now.Sub(started) >= f.timeout {
			problem := fmt.Sprintf("%s after %s", f.unfinished, f.timeout)
			if err != nil {
				problem += ": " + frontend.FirstLine(err)
			} else if !current.needsUser {
				// Add the current step, because a user without a terminal has not seen the progress line.
				problem += " (" + frontend.Clean(current.text) + ")"
			}
			return "", frontend.NewUnfinished(problem, f.advice)
		}
		if err := f.Pause(ctx, frontend.PollInterval); err != nil {
			return "", err
		}
	}
}

// followMachine follows work on the machine of f.request.
func (f follower) followMachine(ctx context.Context, progressOf func(*v1alpha1.TalosMachine) progress) (string, error) {
	return f.follow(ctx, func(ctx context.Context) (progress, error) {
		machine, err := f.Client.TalosV1alpha1().TalosMachines(f.Namespace).Get(ctx, f.request.Machine, metav1.GetOptions{})
		if err != nil {
			return progress{}, err
		}
		return progressOf(machine), nil
	})
}
