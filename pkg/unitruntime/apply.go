package unitruntime

import (
	"cmp"
	"errors"
	"os"

	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
	"github.com/fieldplane/fieldplane/pkg/util/atomicfile"
)

// configs has the config in effect, and a newer one that cannot replace it yet. A runtime must always be able to hold its Unit, so it keeps
// a working config while the Unit is not Idle. A configs value is replaced, but never changed.
type configs struct {
	current *config.Config
	// waiting takes effect when the Unit is Idle. It may be nil.
	waiting *config.Config
	// superseded is a config that was waiting until a newer, unusable file replaced it, or nil. It never takes effect, except for its MQTT
	// settings: those apply even while a config waits, and a broken file must not undo them.
	superseded *config.Config
	// err is the error of the newest config file, or nil.
	err error
}

// Config returns the config in effect. It is empty before the first valid one.
func (r *Runtime) Config() *config.Config { return r.configs.Load().current }

// Parse reads a config file for Apply. See config.ParseNext.
func (r *Runtime) Parse(data []byte) (*config.Config, error) {
	return config.ParseNext(r.Config(), data)
}

// Apply activates a config. If it is not understood or its hold plan is incomplete, the previous one stays in effect until the Unit is
// Idle.
func (r *Runtime) Apply(c *config.Config) {
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	previous := r.previousConfig()
	sameUnit := previous.Unit.UID == c.Unit.UID
	// Hash is empty if there is no previous config.
	unitReplaced := previous.Hash != "" && !sameUnit
	if unitReplaced && isa88.Active(r.outputs.State()) {
		// The Unit was deleted and created again. Keep the previous config, so that this runtime can hold that Unit until the server ends
		// this pod.
		r.outputs.SetUnit(previous.Unit)
		r.keep(configs{current: previous, err: errors.New("the config is for another Unit, and the previous one is not at rest")})
		return
	}
	r.outputs.SetUnit(c.Unit)
	err := c.CheckReplaces(previous)
	endangersHold := err != nil && sameUnit
	if endangersHold && r.outputs.State() != isa88.Idle {
		r.keep(configs{current: previous, waiting: c, err: err})
		return
	}
	r.activate(configs{current: c, err: c.NotUnderstood})
}

// Refuse reports the error of a new config file. The previous config stays in effect.
func (r *Runtime) Refuse(err error) {
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	previous := r.previousConfig()
	// The two differ just after a restart, when previous is the saved copy. The outputs do not know its Unit yet.
	if previous != r.Config() {
		r.outputs.SetUnit(previous.Unit)
	}
	r.keep(configs{current: previous, err: err})
}

// applyWaiting activates a waiting config if the Unit is Idle.
// It does not block: if another config is just being applied, it leaves the work to a later call.
func (r *Runtime) applyWaiting() {
	if r.outputs.State() != isa88.Idle || !r.applyMu.TryLock() {
		return
	}
	defer r.applyMu.Unlock()
	if c := r.configs.Load().waiting; c != nil {
		r.activate(configs{current: c, err: c.NotUnderstood})
	}
}

// keep leaves the previous config in effect, and reports why the newest file is not used. The caller holds applyMu.
func (r *Runtime) keep(next configs) {
	before := r.configs.Load()
	next.superseded = cmp.Or(before.waiting, before.superseded)
	r.metrics.configErrors.Inc()
	r.options.Log.Error(next.err, "The config file cannot be used; the previous config stays active")
	r.activate(next)
}

// activate puts a config in effect. The caller holds applyMu.
func (r *Runtime) activate(next configs) {
	defer r.changes.Notify()
	if r.outputs.SteppedDown() {
		// Another runtime has taken over, so this one must not open the devices again.
		r.configs.Store(&next)
		return
	}
	mqttSelection := next.selection()
	// If the config in effect stays the same, only the MQTT settings can have changed.
	if next.current == r.Config() {
		r.configs.Store(&next)
		r.publisher.Apply(mqttSelection)
		return
	}
	// Release pressed push buttons (pulses) first, because the new config may remove their tags.
	r.outputs.AwaitPulses()
	r.devices.Apply(next.current, func(set *values.Set) {
		r.outputs.Apply(set)
		r.publisher.Apply(mqttSelection)
		r.alarms.Apply(set.Config)
		r.trends.Apply(set.Config)
		r.configs.Store(&next)
	})
	r.saveConfig(next.current)
}

// savedConfigPath is the path of the copy of the config in effect. It keeps the hold plan through a process restart.
func (r *Runtime) savedConfigPath() string { return r.options.StateFile + ".config" }

func (r *Runtime) saveConfig(c *config.Config) {
	if err := atomicfile.WriteBytes(r.savedConfigPath(), c.File, atomicfile.Options{}); err != nil {
		r.metrics.stateErrors.Inc()
		r.options.Log.Error(err, "Could not store a copy of the config")
	}
}

// previousConfig returns the config in effect, or else the one from before the process restart, or else an empty one.
func (r *Runtime) previousConfig() *config.Config {
	if r.Config().Hash == "" {
		// Ignore the error: without a copy, data is empty and Parse fails.
		data, _ := os.ReadFile(r.savedConfigPath())
		if saved, err := config.Parse(data); err == nil {
			return saved
		}
	}
	return r.Config()
}
