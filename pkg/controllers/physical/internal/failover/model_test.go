package failover

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/runtimelink"
	"github.com/fieldplane/fieldplane/pkg/isa88"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// The model runs the real Owner with one Unit, its pods, a store and a network. Its controllers work only after an event or a timer, as
// the real ones do. Faults come in a generated order. The model checks:
//
//  1. Two runtimes never have a lease at the same time.
//  2. The status names another runtime only when no lease remains, except in a switchover or by a write that has timed out.
//  3. At most recovery after the last fault, the named runtime has a lease and keeps it, and all other pods have ended.

const (
	tick = 250 * time.Millisecond
	// nodeTimeout is the time until Pod.NodeLost shows a dead node.
	nodeTimeout = 55 * time.Second
	// recovery is enough to wait for a dead node, and then for a dead runtime.
	recovery = nodeTimeout + ResponseTimeout
)

// modelPod is a pod and its program. Its times are those of model.now.
type modelPod struct {
	Pod
	name    string
	created time.Duration
	// deletedAt is the time of the deletion. diedAt is the time at which its node died permanently.
	deletedAt, diedAt time.Duration
	// removed: the host cluster no longer has it. Its program may still run.
	removed, started bool
	// Until these times the process is frozen, gets no requests, or is not heard.
	frozen, deaf, mute time.Duration

	runs                  bool
	boot, leaseEnd        time.Duration
	desired               *runtimeapi.DesiredState
	isActive, steppedDown bool
	// configured is the active runtime in its config file.
	configured types.UID
}

// modelSession is what runtimelink knows about a pod.
type modelSession struct {
	pod                                      *modelPod
	contact                                  runtimelink.Contact
	heardAt, acceptedAt, responded, leaseEnd time.Duration
}

// leader is the memory of a server.
type leader struct {
	owner *Owner
	// listened is the time since started without stalls.
	started, listened time.Duration
	sessions          []*modelSession
	sentDesired       *runtimeapi.DesiredState
	// seen describes the contacts at their last change.
	seen string
	// unitAt and podsAt are the times of the next reconciles. busy: the controller unit waits for the store.
	unitAt, podsAt time.Duration
	busy           bool
}

type delayed struct {
	at time.Duration
	do func()
}

type model struct {
	random *rand.Rand
	now    time.Duration
	later  []delayed
	unit   *v1alpha1.Unit
	pods   []*modelPod
	server *leader

	cachedUnit *v1alpha1.Unit
	cachedPods []modelPod
	// configured is the active runtime in the ConfigMap.
	configured types.UID
	// Until these times the server is down or stalled, its caches are stale, and requests are slow or fail.
	down, stalled, stale, slow time.Duration

	// only limits the kinds of faults, unless it is nil.
	only []string
	// distort changes the contacts that the Owner gets.
	distort    func(*runtimelink.Contact)
	situations map[situation]bool
	log        []string
	violation  string
}

const never = time.Duration(1 << 62)

func newModel(seed uint64) *model {
	m := &model{random: rand.New(rand.NewPCG(seed, 0)), now: time.Hour, situations: map[situation]bool{}}
	m.distort = func(*runtimelink.Contact) {}
	m.unit = unitIn(isa88.Idle, "")
	m.restart(0)
	m.run(2 * StartGrace)
	return m
}

func (m *model) note(format string, args ...any) {
	m.log = append(m.log, fmt.Sprint(m.now-time.Hour, " ", fmt.Sprintf(format, args...)))
}

func (m *model) fail(format string, args ...any) {
	if m.violation == "" {
		m.violation = fmt.Sprintf(format, args...) + " after\n" + strings.Join(m.log, "\n")
	}
}

func (m *model) upTo(limit time.Duration) time.Duration {
	return time.Duration(m.random.Int64N(int64(limit/tick)+1)) * tick
}

// send executes a request or delivers a message, late if the network is slow.
func (m *model) send(do func()) {
	delay := time.Duration(0)
	if m.now < m.slow {
		delay = m.upTo(6 * time.Second)
	}
	m.later = append(m.later, delayed{m.now + delay, do})
}

func (m *model) restart(downtime time.Duration) {
	m.down = m.now + downtime
	m.stalled = 0
	// A new leader lists all objects first.
	m.stale = 0
	s := &leader{started: m.down}
	s.owner = NewOwner(func(types.NamespacedName) []runtimelink.Contact { return m.contacts() }, func() time.Duration {
		return m.now - s.started
	})
	s.owner.Changes.Subscribe(func(types.NamespacedName) { s.podsAt = 0 })
	m.server = s
}

func (m *model) store(change func(*v1alpha1.UnitStatus)) {
	m.unit = m.unit.DeepCopy()
	m.unit.ResourceVersion = strconv.FormatInt(runtimeapi.RevisionOf(m.unit)+1, 10)
	change(&m.unit.Status)
}

func (m *model) serverFault() {
	if duration := m.upTo(45 * time.Second); m.random.IntN(2) == 0 {
		m.note("the server stalls for %s", duration)
		m.stalled = m.now + duration
	} else {
		m.note("the server restarts in %s", duration/8)
		m.restart(duration / 8)
	}
}

func (m *model) fault() {
	until := m.now + m.upTo([]time.Duration{8 * time.Second, 45 * time.Second}[m.random.IntN(2)])
	existing := slices.DeleteFunc(slices.Clone(m.pods), func(p *modelPod) bool { return p.removed })
	if len(existing) == 0 {
		return
	}
	p := existing[m.random.IntN(len(existing))]
	states := []isa88.State{isa88.Idle, isa88.Running, isa88.Holding}
	type fault struct {
		name string
		do   func()
	}
	faults := []fault{
		{"server", m.serverFault},
		{"stale caches", func() { m.stale = until }},
		{"slow requests", func() { m.slow = until }},
		{"command", func() {
			m.store(func(s *v1alpha1.UnitStatus) { s.State = v1alpha1.UnitState(states[m.random.IntN(3)]) })
		}},
		{"frozen", func() { p.frozen = until }},
		{"deaf", func() { p.deaf = until }},
		{"mute", func() { p.mute = until }},
		{"cut off", func() { p.deaf, p.mute = until, until }},
		{"steps down", func() { p.steppedDown = p.runs }},
		{"program restarts", func() { p.boot, p.leaseEnd, p.isActive, p.steppedDown = m.now, 0, false, false }},
		{"node dies", func() { p.diedAt, p.runs = cmp.Or(p.diedAt, m.now), false }},
		{"evicted", func() { p.Ended, p.runs = p.diedAt == 0, false }},
		{"must move", func() { p.MustMove = p.started }},
		{"deleted", func() { m.delete(p) }},
		{"deleted by force", func() {
			// A new leader cannot know a pod that is gone. So only the named runtime may outlive its pod.
			p.removed = true
			p.deletedAt = m.now
			p.runs = p.runs && p.UID == m.unit.Status.RuntimePodUID
		}},
	}
	faults = slices.DeleteFunc(faults, func(f fault) bool { return m.only != nil && !slices.Contains(m.only, f.name) })
	f := faults[m.random.IntN(len(faults))]
	m.note("%s: %s until %s", p.UID, f.name, until-time.Hour)
	f.do()
}

func (m *model) delete(p *modelPod) {
	p.Terminating = true
	p.deletedAt = cmp.Or(p.deletedAt, m.now)
}

func (m *model) run(duration time.Duration) {
	for end := m.now + duration; m.now < end && m.violation == ""; {
		m.now += tick
		for _, p := range m.pods {
			m.runKubelet(p)
		}
		if m.serverRuns() {
			m.runCaches()
			m.runLink()
			m.runUnitController()
			m.runPodController()
		}
		for i := 0; i < len(m.later); i++ {
			if next := m.later[i]; next.at <= m.now {
				m.later = slices.Delete(m.later, i, i+1)
				i--
				next.do()
			}
		}
		if leased := m.leased(); len(leased) > 1 {
			m.fail("two leases: %s", leased)
		}
	}
}

func (m *model) serverRuns() bool { return m.now >= max(m.down, m.stalled) }

func (m *model) leased() (all []types.UID) {
	for _, p := range m.pods {
		if p.runs && !p.steppedDown && m.now < p.leaseEnd {
			all = append(all, p.UID)
		}
	}
	return all
}

func (m *model) runKubelet(p *modelPod) {
	mayEnd := !p.runs || !p.isActive || p.steppedDown || m.now-p.deletedAt >= runtimeapi.EndLimit
	switch {
	case p.diedAt != 0:
		p.NodeLost = m.now-p.diedAt >= nodeTimeout
	case p.deletedAt != 0 && mayEnd:
		p.runs = false
		p.removed = true
	case !p.started && !p.Ended && m.now-p.created >= time.Second:
		p.started = true
		p.runs = true
		p.boot = m.now
	case p.runs && m.now >= p.frozen && m.random.IntN(20) == 0:
		// The config file arrives even if the server is cut off.
		p.steppedDown = p.steppedDown || (p.configured == p.UID && m.configured != "" && m.configured != p.UID)
		p.configured = m.configured
	}
}

func (m *model) runCaches() {
	if m.now < m.stale {
		return
	}
	var pods []modelPod
	for _, p := range m.pods {
		if !p.removed {
			pods = append(pods, *p)
		}
	}
	samePods := slices.EqualFunc(pods, m.cachedPods, func(a, b modelPod) bool { return a.Pod == b.Pod && a.started == b.started })
	if !samePods || m.cachedUnit == nil || m.cachedUnit.Status.RuntimePodUID != m.unit.Status.RuntimePodUID {
		m.server.podsAt = 0
	}
	if m.cachedUnit != m.unit {
		m.server.unitAt = 0
	}
	m.cachedPods = pods
	m.cachedUnit = m.unit
}

func (m *model) grants(pod types.UID) bool {
	sentDesired := m.server.sentDesired
	return sentDesired != nil && sentDesired.ActiveRuntime == string(pod) && sentDesired.Phase.GrantsLease()
}

func (m *model) contacts() (all []runtimelink.Contact) {
	for _, s := range m.server.sessions {
		c := s.contact
		c.InContact = m.now-s.heardAt <= responseGrace && (m.server.sentDesired == nil || m.now-s.acceptedAt <= runtimeapi.ContactTimeout)
		c.UnresponsiveFor = m.server.listened - s.responded
		c.Renewing = m.grants(c.UID)
		c.LeaseLeft = max(s.leaseEnd-m.now, 0)
		m.distort(&c)
		all = append(all, c)
	}
	slices.SortFunc(all, runtimelink.Contact.Compare)
	return all
}

func (m *model) runLink() {
	server := m.server
	server.listened += tick
	for _, p := range m.pods {
		cached := slices.IndexFunc(m.cachedPods, func(c modelPod) bool { return c.UID == p.UID })
		i := slices.IndexFunc(server.sessions, func(s *modelSession) bool { return s.pod == p })
		runs := cached >= 0 && m.cachedPods[cached].started && !m.cachedPods[cached].Ended
		switch {
		case runs && i < 0:
			contact := runtimelink.Contact{Pod: p.name, UID: p.UID, Created: time.Unix(0, int64(p.created))}
			server.sessions = append(server.sessions, &modelSession{pod: p, contact: contact, responded: server.listened})
		case runs:
			server.sessions[i].contact.Terminating = m.cachedPods[cached].Terminating
			m.exchange(server.sessions[i])
		case i < 0:
		case cached >= 0 || (!m.grants(p.UID) && m.now >= server.sessions[i].leaseEnd):
			server.sessions = slices.Delete(server.sessions, i, i+1)
		default:
			server.sessions[i].contact.Gone = true
		}
	}
	var seen []byte
	for _, c := range m.contacts() {
		echo := cmp.Or(c.Reported.Desired, &runtimeapi.DesiredState{})
		seen = append(seen, string(c.UID)+echo.ActiveRuntime+string(echo.Phase)...)
		for _, flag := range []bool{c.InContact, c.Gone, c.Terminating, c.Reported.SteppedDown, c.Reported.IsActiveRuntime} {
			seen = strconv.AppendBool(seen, flag)
		}
	}
	if string(seen) != server.seen {
		server.seen = string(seen)
		server.unitAt = 0
	}
}

// exchange receives the reported state of a runtime, and sends it the desired state.
func (m *model) exchange(s *modelSession) {
	p := s.pod
	if p.runs && m.now >= max(p.frozen, p.mute) {
		s.contact.Reported = runtimeapi.ReportedState{
			Runtime: runtimeapi.RuntimeInfo{UID: string(m.unit.UID), Uptime: m.now - p.boot + 1},
			Desired: p.desired, IsActiveRuntime: p.isActive, SteppedDown: p.steppedDown,
		}
		s.heardAt = m.now
		if m.server.sentDesired == nil || m.now-s.acceptedAt <= runtimeapi.ContactTimeout {
			s.responded = m.server.listened
		}
	}
	desired := m.server.sentDesired
	if desired == nil || m.now < p.deaf {
		return
	}
	leaseEnd := time.Duration(0)
	if m.grants(p.UID) && m.now-s.heardAt < runtimeapi.Lease {
		leaseEnd = s.heardAt + runtimeapi.Lease
		s.leaseEnd = s.heardAt + runtimelink.FenceTime
	}
	heardAt := s.heardAt
	m.send(func() {
		if !p.runs || m.now < p.frozen || (p.desired != nil && desired.Revision < p.desired.Revision) {
			return
		}
		p.steppedDown = p.steppedDown || desired.StepsDown(string(p.UID), p.desired)
		p.desired = desired
		p.isActive = desired.ActiveRuntime == string(p.UID)
		p.leaseEnd = 0
		if heardAt > p.boot {
			p.leaseEnd = leaseEnd
		}
		if m.now >= p.mute {
			s.acceptedAt = m.now
		}
	})
}

// runUnitController chooses, stores, and only then changes the desired state.
func (m *model) runUnitController() {
	server := m.server
	if server.busy || m.now < server.unitAt {
		return
	}
	unit := m.cachedUnit
	plan := server.owner.Choose(unit)
	m.situations[plan.situation] = true
	server.unitAt = m.now + cmp.Or(plan.Recheck, never)
	sendDesired := func(stored *v1alpha1.Unit) {
		revision := runtimeapi.RevisionOf(stored)
		if server.sentDesired == nil || revision >= server.sentDesired.Revision {
			active := string(stored.Status.RuntimePodUID)
			server.sentDesired = &runtimeapi.DesiredState{Revision: revision, ActiveRuntime: active, Phase: plan.Phase(stateOf(stored))}
		}
	}
	if plan.Active.UID == unit.Status.RuntimePodUID {
		sendDesired(unit)
		return
	}
	// A write that times out can still succeed.
	timesOut := m.now < m.slow && m.random.IntN(3) == 0
	server.busy = !timesOut
	if timesOut {
		server.unitAt = 0
	}
	m.send(func() {
		if !timesOut {
			server.busy = false
		}
		if m.unit != unit {
			server.unitAt = 0
			return
		}
		m.note("%s: the status names %q (timed out: %t)", plan.situation, plan.Active.UID, timesOut)
		if leased := m.leased(); len(leased) > 0 && plan.situation != switchingOver && !timesOut && server == m.server {
			m.fail("another runtime is named during the lease of %s", leased)
		}
		m.store(func(s *v1alpha1.UnitStatus) { s.RuntimePodUID = plan.Active.UID })
		if !timesOut && server == m.server {
			// The controller remembers its own writes.
			m.cachedUnit = m.unit
			server.unitAt = 0
			server.podsAt = 0
			sendDesired(m.unit)
		}
	})
}

func (m *model) runPodController() {
	server := m.server
	if m.now < server.podsAt {
		return
	}
	var pods []Pod
	for _, p := range m.cachedPods {
		pods = append(pods, p.Pod)
	}
	plan := server.owner.PlanPods(m.cachedUnit, pods, true)
	server.podsAt = m.now + cmp.Or(plan.Recheck, never)
	m.configured = m.cachedUnit.Status.RuntimePodUID
	for _, p := range m.pods {
		if slices.Contains(plan.End, p.UID) || (p.UID == plan.Next && p.Ended) {
			m.note("%s ends", p.UID)
			m.send(func() { m.delete(p) })
		}
	}
	if plan.Next != "" {
		return
	}
	name := "after-" + string(plan.Replaced)
	m.send(func() {
		if !slices.ContainsFunc(m.pods, func(p *modelPod) bool { return p.name == name && !p.removed }) {
			uid := types.UID(fmt.Sprint("pod", len(m.pods)))
			m.note("%s starts for %q: %s", uid, plan.Replaced, plan.Cause)
			m.pods = append(m.pods, &modelPod{Pod: Pod{UID: uid, Bound: true}, name: name, created: m.now + time.Duration(len(m.pods))})
		}
	})
}

// recover ends all faults that can end, and checks that the Unit gets a runtime. It returns how long that took.
func (m *model) recover() (took time.Duration) {
	m.note("the faults end")
	m.stalled = 0
	m.stale = 0
	m.slow = 0
	for _, p := range m.pods {
		p.frozen = 0
		p.deaf = 0
		p.mute = 0
	}
	for passed := time.Second; passed <= recovery+ResponseTimeout; passed += time.Second {
		m.run(time.Second)
		if !slices.Equal(m.leased(), []types.UID{m.unit.Status.RuntimePodUID}) {
			took = passed
		}
	}
	if took > recovery {
		m.fail("no runtime with a lease")
	}
	for _, p := range m.pods {
		if p.deletedAt == 0 && p.UID != m.unit.Status.RuntimePodUID {
			m.fail("%s stays", p.UID)
		}
	}
	return took
}

// suffer causes faults in quick succession.
func (m *model) suffer(fault func()) {
	for range 1 + m.random.IntN(20) {
		fault()
		m.run(m.upTo([]time.Duration{time.Second, 4 * time.Second, 12 * time.Second}[m.random.IntN(3)]))
	}
}

// Req: S-03, S-11, S-21
func TestUnitAlwaysGetsOneActiveRuntime(t *testing.T) {
	situations := map[situation]bool{}
	longest := time.Duration(0)
	for seed := range testkit.Cases[uint64](500, 5000) {
		m := newModel(seed)
		m.situations = situations
		m.suffer(m.fault)
		longest = max(longest, m.recover())
		require.Empty(t, m.violation, "seed %d", seed)
	}
	assert.Len(t, situations, 8, "the model must reach each row of the table")
	t.Logf("the longest recovery took %s", longest)
}

// Req: S-21
func TestFaultsOfTheServerReplaceNoRuntime(t *testing.T) {
	for seed := range uint64(50) {
		m := newModel(seed)
		m.store(func(s *v1alpha1.UnitStatus) { s.State = v1alpha1.UnitHeld })
		m.suffer(m.serverFault)
		m.recover()
		require.Empty(t, m.violation, "seed %d", seed)
		require.Len(t, m.pods, 1, "seed %d", seed)
	}
}

// Each case hides a fact from the Owner, and the model must detect it.
//
// Req: S-21
func TestModelFindsBrokenRules(t *testing.T) {
	for _, tc := range []struct {
		distort func(*runtimelink.Contact)
		faults  []string
		want    string
	}{
		{func(c *runtimelink.Contact) { c.LeaseLeft = 0 }, []string{"must move", "deaf"}, "two leases"},
		{func(c *runtimelink.Contact) { c.Renewing = false }, []string{"must move", "mute", "slow requests"}, "named during the lease"},
		{func(c *runtimelink.Contact) { c.Reported.SteppedDown = false }, []string{"steps down"}, "no runtime with a lease"},
	} {
		found := false
		for seed := uint64(0); seed < 2000 && !found; seed++ {
			m := newModel(seed)
			m.distort = tc.distort
			m.only = tc.faults
			m.suffer(m.fault)
			m.recover()
			found = strings.Contains(m.violation, tc.want)
		}
		assert.True(t, found, tc.want)
	}
}
