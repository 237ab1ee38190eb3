// Package statefile stores what a runtime needs to continue after a restart without the server.
package statefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/atomicfile"
)

// maxStateSize is the maximum size of a state file.
const maxStateSize = 8 << 20

// saveTimeout is how long a save may take. A disk that hangs must not delay a hold.
const saveTimeout = time.Second

// State survives a restart of the process, so that the runtime can continue without the server.
type State struct {
	// Desired is the current desired state. It also identifies the Unit.
	Desired *runtimeapi.DesiredState `json:"desired,omitempty"`
	// LocalDecision is nil if there is none.
	LocalDecision *runtimeapi.LocalDecision `json:"localDecision,omitempty"`
	// FailedStop is set from when the equipment fails to stop until a user sends CLEAR.
	FailedStop *v1alpha1.FailedStop `json:"failedStop,omitempty"`
}

// document is the content of a state file.
type document struct {
	Format int `json:"format"`
	State
}

// SameTask reports whether both states ask for the same writes to the devices, so that the caller can skip a slow save. It returns false
// if either has no desired state.
func (s State) SameTask(other State) bool {
	if s.Desired == nil || other.Desired == nil {
		return false
	}
	// Comparing the pointers is enough, because these values are replaced but never changed.
	if s.LocalDecision != other.LocalDecision || s.FailedStop != other.FailedStop {
		return false
	}
	// Exclude the fields that do not affect the writes from the comparison, by copying them from the other state.
	desired := *s.Desired
	desired.Revision = other.Desired.Revision
	desired.Written = other.Desired.Written
	desired.Stop = other.Desired.Stop
	desired.Check = other.Desired.Check
	if desired.Run != nil && other.Desired.Run != nil {
		// Ignore the count too, because the progress file stores it.
		desired.Run = new(*desired.Run)
		desired.Run.Count = other.Desired.Run.Count
	}
	return reflect.DeepEqual(&desired, other.Desired)
}

// File stores a State on disk.
type File struct {
	path  string
	clock clock.Clock
	// busy has one element while the file is being written. It keeps a second save from starting after Save has given up on a slow disk.
	busy chan struct{}
}

// New returns a state file. Its directory must exist.
func New(path string, c clock.Clock) *File {
	return &File{path: path, clock: c, busy: make(chan struct{}, 1)}
}

// Load returns the saved state. It is empty if there is no file or the file is invalid. If the file has another runtimeapi.Format,
// the result has a hold, and a pending stop for each device that is out of service.
func (f *File) Load() (State, error) {
	var s document
	info, err := os.Stat(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return State{}, nil
	}
	if err != nil {
		return State{}, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxStateSize {
		return State{}, fmt.Errorf("%s must be a regular file with at most %d bytes", f.path, maxStateSize)
	}
	data, err := os.ReadFile(f.path)
	if err != nil {
		return State{}, err
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return State{}, fmt.Errorf("%s: %w", f.path, err)
	}
	if s.State != (State{}) && !s.valid() {
		return State{}, fmt.Errorf("%s: the desired state is missing or unknown", f.path)
	}
	if s.Format != runtimeapi.Format && s.Desired != nil {
		s.LocalDecision = runtimeapi.AssumedHold(s.Desired, f.clock.Now(), "the state file of the runtime is from an incompatible version")
		runtimeapi.AssumePendingStops(s.Desired.OutOfService)
	}
	return s.State, nil
}

func (s State) valid() bool {
	switch {
	case s.Desired == nil || !slices.Contains(isa88.States(), s.Desired.State):
		return false
	case s.LocalDecision == nil:
		return true
	case s.LocalDecision.Holds() && len(s.LocalDecision.Causes) == 0:
		return false
	default:
		return s.LocalDecision.ID != ""
	}
}

// Save saves s to the disk. It returns an error if that takes too long.
func (f *File) Save(s State) error {
	select {
	case f.busy <- struct{}{}:
	default:
		return errors.New("the previous save is still running")
	}
	saved := make(chan error, 1)
	go func() {
		err := f.write(s)
		<-f.busy
		saved <- err
	}()
	timer := f.clock.NewTimer(saveTimeout)
	defer timer.Stop()
	select {
	case err := <-saved:
		return err
	case <-timer.C():
		return fmt.Errorf("writing %s took longer than %s", f.path, saveTimeout)
	}
}

// write replaces the file atomically and syncs it to the disk.
func (f *File) write(s State) error {
	data, err := json.Marshal(document{Format: runtimeapi.Format, State: s})
	if err != nil {
		return err
	}
	return atomicfile.WriteBytes(f.path, data, atomicfile.Options{SyncFile: true, SyncDir: true})
}
