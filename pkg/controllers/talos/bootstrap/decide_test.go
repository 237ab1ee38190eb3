package bootstrap

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
)

// kinds returns all possible relations of a machine to the bootstrap.
func kinds() map[string]subject {
	return map[string]subject{
		"configured":              {approved: true, configured: true, policy: responseRequired},
		"installing":              {approved: true, configured: true, policy: responseRequired, installing: true},
		"perhaps configured":      {approved: true, policy: responseRequired},
		"to be configured":        {approved: true, policy: queryOnce},
		"adopted":                 {approved: true, configured: true, policy: responseRequired, adopted: true},
		"un-approved":             {configured: true},
		"pending":                 {policy: queryOnce},
		"recorded":                {approved: true, configured: true, policy: responseRequired, recorded: true},
		"recorded, unconfigured":  {approved: true, policy: responseRequired, recorded: true},
		"recorded, now a worker":  {configured: true, policy: responseRequired, recorded: true},
		"recorded, un-approved":   {configured: true, recorded: true, policy: responseOptional},
		"recorded, of old bundle": {approved: true, configured: true, policy: responseRequired, recorded: true, bundleHash: "previous"},
	}
}

// Req: A-02, A-06 (every pair of machines, with every relation to the bootstrap and every response)
func TestNoResponsesCauseSecondEtcd(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	targets := 0
	check := func(recorded *v1alpha1.ClusterBootstrap, answers []etcdReport, vain bool) {
		t.Helper()
		got := decide(recorded, answers, "hash", now, vain)
		describe := func() string {
			out := fmt.Sprintf("recorded %+v:", recorded)
			for _, a := range answers {
				out += fmt.Sprintf(" %+v says %d;", a.subject, a.state)
			}
			return out
		}

		hasEtcd := slices.ContainsFunc(answers, func(a etcdReport) bool { return a.state == etcdMember })
		if hasEtcd != (got.progress.bootstrap != nil) {
			t.Errorf("%s: have verdict %+v", describe(), got.progress)
		}
		if got.target == nil {
			if _, ok := outcomes()[got.progress.reason]; !ok || got.progress.message == "" {
				t.Errorf("%s: have incomplete verdict %+v", describe(), got.progress)
			}
			return
		}

		targets++
		if !got.target.approved || !got.target.configured || got.target.state != noEtcd || got.target.bundleHash == "previous" {
			t.Errorf("%s: have unsuitable target %+v", describe(), got.target)
		}
		for _, a := range answers {
			switch {
			case a.state == etcdMember, a.state == etcdUnknown, a.adopted:
				t.Errorf("%s: have a bootstrap although %s may have an etcd", describe(), a.name)
			case a.policy == responseRequired && a.state != noEtcd && a.state != notControlPlane:
				t.Errorf("%s: have a bootstrap although %s has not reported that it has no etcd", describe(), a.name)
			case a.recorded && a.approved && got.target.name != a.name:
				t.Errorf("%s: have another target than the recorded one", describe())
			}
		}

		if recorded != nil && now.Sub(recorded.IntendedAt.Time) < settleTime && !(vain && got.target.recorded) {
			t.Errorf("%s: have a bootstrap within the settling time", describe())
		}
	}
	at := func(age time.Duration) *v1alpha1.ClusterBootstrap {
		time := metav1.NewTime(now.Add(-age))
		return &v1alpha1.ClusterBootstrap{MachineName: "a", Endpoint: "192.0.2.1", IntendedAt: &time}
	}

	for _, first := range kinds() {
		for _, second := range kinds() {
			if second.recorded {
				continue
			}
			for firstSays := unresponsive; firstSays <= etcdMember; firstSays++ {
				for secondSays := unresponsive; secondSays <= etcdMember; secondSays++ {
					first.name = "a"
					second.name = "b"
					answers := []etcdReport{
						{subject: first, state: firstSays, address: netip.MustParseAddr("192.0.2.1"), members: membersOf(firstSays, 1)},
						{subject: second, state: secondSays, address: netip.MustParseAddr("192.0.2.2"), members: membersOf(secondSays, 2)},
					}
					if !first.recorded {
						check(nil, answers, false)
						// The recorded machine is deleted, and there is no response from its address.
						check(at(time.Second), append(answers, etcdReport{subject: subject{name: "c", recorded: true}}),
							false)
						check(at(time.Hour), append(answers, etcdReport{subject: subject{name: "c", recorded: true}}),
							false)
						continue
					}
					for _, age := range []time.Duration{0, settleTime - time.Second, settleTime, time.Hour} {
						check(at(age), answers, false)
						check(at(age), answers, true)
					}
				}
			}
		}
	}
	assert.GreaterOrEqual(t, targets, 100, "want at least 100")
}

func membersOf(f etcdState, id uint64) []machine.EtcdMember {
	if f != etcdMember {
		return nil
	}
	return []machine.EtcdMember{{ID: id}}
}

func TestEveryReasonHasAnOutcome(t *testing.T) {
	for r, o := range outcomes() {
		done := r == v1alpha1.ReasonBootstrapped || r == v1alpha1.ReasonAdopted
		assert.Equal(t, done, o.status == metav1.ConditionTrue, "%s: have status %s", r, o.status)
		if done {
			assert.Zero(t, o.retryAfter, r)
		}
	}
}
