package fast

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	restclient "k8s.io/client-go/rest"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/robustness/approvals"
)

var (
	approvalSeeds    = flag.Uint64("approvals", 100, "the number of seeds for approvals; at most two with -short")
	approvalDuration = flag.Duration("approvals-for", 0, "run seeds for approvals for this time, instead of a number of them")
)

const (
	roundsPerStory = 4
	// sweepTime is enough for a boot and the next sweep of discovery.
	sweepTime = 75 * time.Second
)

// Req: T-12, T-13, T-18, T-20, T-22
func TestMachinesGetOnlyWhatApproversChose(t *testing.T) {
	began := time.Now()
	seeds := testkit.Cases(min(2, *approvalSeeds), *approvalSeeds)
	var count uint64
	for ; time.Since(began) < *approvalDuration || (*approvalDuration == 0 && count < seeds); count++ {
		seed := *firstSeed + count
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				history := runStory(t, seed)
				for _, violation := range approvals.Check(history) {
					t.Errorf("seed %d %s", seed, violation)
				}
				if t.Failed() || *verbose {
					t.Logf("\n%sRepeat it with: go test ./test/robustness/fast -run ApproversChose -seed %d -approvals 1", history, seed)
				}
			})
		})
	}
	t.Logf("%d seeds from %d", count, *firstSeed)
}

// story generates what users and a GitOps tool do with one machine, and what happens to that machine.
type story struct {
	*rack
	t       *testing.T
	ctx     context.Context
	random  *rand.Rand
	server  *machineServer
	clients map[string]restclient.Interface

	// manifest is in Git, and the tool applies it in the form sync.
	manifest approvals.Spec
	sync     form
	// reviewed has the edits that an approver has reviewed, with their hashes.
	reviewed []edit
	// shown is the TalosMachine at the last look.
	shown approvals.Object
}

func runStory(t *testing.T, seed uint64) (history approvals.History) {
	s := &story{t: t, ctx: t.Context(), random: rand.New(rand.NewPCG(seed, 0)), clients: map[string]restclient.Interface{}}
	s.rack = newRack(s.firstDisks())
	s.server = startMachineServer(t, s.rack)
	for _, user := range []string{approver, gitOps, editor, installer} {
		s.clients[user] = s.server.client(user).TalosV1alpha1().RESTClient()
	}
	s.sync = pick(s, byClientSideApply, byServerSideApply)
	s.manifest = approvals.Spec{Approved: true, Role: "worker", Endpoint: s.subject.address, Fingerprint: approvals.Unverified}
	s.chooseDisk(&s.manifest)
	if s.random.IntN(3) == 0 {
		s.setDiskRole(&s.manifest)
	}
	s.createCluster()

	// The subject is still in its boot, so a manifest can come before discovery.
	pick(s, func() { s.approveCorrectly(false) }, s.applyManifest, s.commit, func() { s.wait(sweepTime) })()
	for range roundsPerStory {
		s.round()
	}
	s.approveCorrectly(true)
	s.locked(func() { history = slices.Clone(s.history) })
	return history
}

func pick[T any](s *story, options ...T) T { return options[s.random.IntN(len(options))] }

// createCluster creates a cluster with one control plane. The two contracts have different formats for the install disk.
func (s *story) createCluster() {
	client := s.server.client(approver).TalosV1alpha1()
	_, err := client.TalosClusters(siteNamespace).Create(s.ctx, &talos.TalosCluster{
		ObjectMeta: metav1.ObjectMeta{Name: clusterName},
		Spec: talos.TalosClusterSpec{
			ControlPlaneEndpoint: "https://192.0.2.100:6443", SecretsRef: talos.SecretReference{Name: clusterName},
			VersionContract: pick(s, "v1.13", "v1.14"), KubernetesVersion: "v1.36.2",
			Discovery: talos.TalosDiscovery{Addresses: []string{s.first.address, s.subject.address, s.stranger.address}},
		},
	}, metav1.CreateOptions{})
	require.NoError(s.t, err)
	_, err = client.TalosMachines(siteNamespace).Create(s.ctx, manifestOf(s.first, approvals.Spec{
		Approved: true, Role: "controlplane", Endpoint: s.first.address, Fingerprint: s.first.Fingerprint,
		Choice: approvals.Choice{Path: "/dev/sda"},
	}), metav1.CreateOptions{})
	require.NoError(s.t, err)
}

// wait lets time pass, and looks at the TalosMachine. The odd milliseconds let requests race with the controllers.
func (s *story) wait(d time.Duration) {
	time.Sleep(d + time.Duration(s.random.IntN(8))*time.Millisecond)
	if object := objectOf(s.get(s.subject)); !reflect.DeepEqual(object, s.shown) {
		s.shown = object
		s.locked(func() { s.record(approvals.Listed{Object: object}) })
	}
}

// console returns the true state of the subject.
func (s *story) console() (c computer) {
	s.locked(func() {
		c = *s.subject
		c.Hardware = c.snapshot()
	})
	return c
}

// round leads to the moments that matter, because purely random steps rarely do: an approved machine waits in maintenance mode, anything
// happens, and then an approver removes the last obstacle without a review.
func (s *story) round() {
	if s.console().node != nil {
		s.wait(pick(s, 0, time.Minute, time.Minute))
		s.steps(2, s.editAnyhow, s.commit, s.review, s.changeMachine, s.addDiskRole)
		pick(s, s.erase, s.erase, s.replace, s.wipe)()
		s.steps(2, s.editAnyhow, s.applyManifest, s.sendOldReview, s.withdraw)
		// A machine that keeps Talos has no choice of disks.
		if s.console().System() != (approvals.Disk{}) {
			pick(s, s.wipe, s.wipe, s.changeMachine)()
		}
		s.wait(pick(s, 0, 4*sweepTime, 4*sweepTime, 4*sweepTime))
		s.steps(1, s.applyManifest)
	}
	s.steps(1, s.editDiskRole)
	if s.random.IntN(4) > 0 {
		s.approveWithWrongFingerprint()
	}
	s.steps(1, s.changeMachine, s.review, s.withdraw)
	s.changeMachine()
	s.wait(pick(s, 0, sweepTime, sweepTime, sweepTime))
	s.steps(3, s.editAnyhow, s.editAnyhow, s.editAnyhow, s.editAnyhow, s.editAfterReview, s.sendOldReview,
		s.applyManifest, s.commit, s.withdraw, s.recreate, s.changeMachine, s.editDiskRole)
	pick(s, s.unblock, s.unblock, s.unblock, s.unblockAfterReview, s.applyManifest)()
	s.wait(sweepTime)
}

// steps runs up to a number of the steps, with pauses.
func (s *story) steps(most int, steps ...func()) {
	for range s.random.IntN(most + 1) {
		pick(s, steps...)()
		s.wait(pick(s, 0, 0, time.Second, 15*time.Second, sweepTime))
	}
}

func (s *story) changeMachine() {
	title := pick(s, "restarts", "swaps its paths", "swaps its paths", "swaps its cables", "loses a disk", "gets a disk",
		"boots another medium", "boots another medium", "moves")
	s.locked(func() {
		c := s.subject
		c.off = false
		switch title {
		case "swaps its paths":
			slices.Reverse(c.Disks)
		case "swaps its cables":
			first, last := &c.Disks[0], &c.Disks[len(c.Disks)-1]
			first.Bus, last.Bus = last.Bus, first.Bus
			*first, *last = *last, *first
		case "loses a disk":
			c.Disks = c.Disks[min(1, len(c.Disks)-1):]
		case "gets a disk":
			c.connect(s.anotherDisk(c), s.random.IntN(len(c.Disks)+1))
		case "boots another medium":
			if c.node == nil {
				c.Medium = approvals.Medium{Version: pick(s, "v1.14.0", "v1.14.1"), Schematic: pick(s, "", "", strings.Repeat("a", 64))}
			}
		case "moves":
			c.address, s.stranger.address = s.stranger.address, c.address
		}
		s.boot(c, title, bootTime)
	})
}

func (s *story) wipe() {
	s.locked(func() {
		for i := range s.subject.Disks {
			s.subject.Disks[i].System = false
		}
		s.subject.off = false
		s.boot(s.subject, "is wiped", bootTime)
	})
}

func (s *story) erase() {
	s.remove("reset")
	s.wait(pick(s, 0, time.Minute, time.Minute))
}

// replace removes a machine that has failed. Later, a user may wipe it and switch it on again.
func (s *story) replace() {
	s.locked(func() {
		s.subject.off = true
		s.boot(s.subject, "fails", 0)
	})
	s.wait(time.Minute)
	s.remove("replace")
}

// change changes one field of a spec, and describes that.
func (s *story) change(spec *approvals.Spec) string {
	title := pick(s, "approves", "approves", "approves", "withdraws", "withdraws", "rejects", "sets the fingerprint", "sets the endpoint",
		"sets wipe", "chooses a disk", "chooses a disk", "sets the role", "sets a label", "sets a disk role", "removes a disk role")
	switch title {
	case "approves":
		s.approve(spec)
	case "withdraws", "rejects":
		spec.Approved = false
		spec.Rejected = title == "rejects"
	case "sets the fingerprint":
		spec.Fingerprint = s.console().Fingerprint
	case "sets the endpoint":
		spec.Endpoint = s.console().address
	case "sets wipe":
		spec.Wipe = !spec.Wipe
	case "chooses a disk":
		s.chooseDisk(spec)
	case "sets the role":
		spec.Role = pick(s, "worker", "controlplane")
	case "sets a disk role":
		s.setDiskRole(spec)
	case "removes a disk role":
		spec.DiskRoles[s.random.IntN(len(spec.DiskRoles))] = approvals.Choice{}
	case "sets a label":
		spec.Label = pick(s, "mixing", "filling")
	}
	return title
}

// approve sets the fields that an approval needs, unless the spec has them.
func (s *story) approve(spec *approvals.Spec) {
	spec.Approved = true
	spec.Rejected = false
	spec.Role = cmp.Or(spec.Role, "worker")
	spec.Endpoint = cmp.Or(spec.Endpoint, s.console().address)
	if spec.Choice == (approvals.Choice{}) {
		s.chooseDisk(spec)
	}
	if spec.Role == "controlplane" {
		spec.Fingerprint = cmp.Or(spec.Fingerprint, s.console().Fingerprint)
	}
}

// newEdit returns an edit in any form that does not change the stored spec yet.
func (s *story) newEdit(user, title string) edit {
	e := edit{user: user, title: title, spec: s.shown.Spec}
	e.form = pick(s, byUpdate, byMergePatch, byJSONPatch, byClientSideApply, byServerSideApply)
	switch {
	case s.shown.UID == "":
	case user == approver:
		e.subresource = pick(s, "", "approval")
	case user == installer:
		e.subresource = "endpoint"
		e.spec.Endpoint = s.console().address
	}
	return e
}

func (s *story) anyEdit(user string) edit {
	e := s.newEdit(user, "")
	e.title = s.change(&e.spec)
	if s.random.IntN(3) == 0 {
		e.title += " and " + s.change(&e.spec)
	}
	return e
}

func (s *story) editAnyhow() {
	e := s.anyEdit(pick(s, approver, approver, approver, approver, editor, editor, installer))
	e.dryRun = s.random.IntN(10) == 0
	s.write(e)
}

func (s *story) editAfterReview() { s.write(s.reviewOf(s.anyEdit(approver))) }

// approveWithWrongFingerprint leaves an approved machine in maintenance mode, where its hardware can still change.
func (s *story) approveWithWrongFingerprint() {
	e := s.newEdit(approver, "approves with a wrong fingerprint")
	e.spec.Fingerprint = fingerprintOf("another certificate")
	s.approve(&e.spec)
	if s.random.IntN(4) > 0 {
		e = s.reviewOf(e)
	}
	s.write(e)
	s.wait(0)
}

// unblock approves without a hash.
func (s *story) unblock() { s.write(s.correction()) }

// unblockAfterReview reads a dry run, and sends its hash.
func (s *story) unblockAfterReview() { s.write(s.reviewOf(s.correction())) }

// correction corrects the endpoint, and returns an approval with the right fingerprint. Often it also corrects the disk roles.
func (s *story) correction() edit {
	s.correctEndpoint()
	e := s.newEdit(approver, "approves with the right fingerprint")
	e.spec.Fingerprint = s.console().Fingerprint
	s.approve(&e.spec)
	if s.random.IntN(2) == 0 {
		s.correctDiskRoles(&e.spec)
	}
	return e
}

func (s *story) correctEndpoint() {
	if s.shown.UID != "" && s.shown.Endpoint != s.console().address {
		e := s.newEdit(approver, "sets the endpoint")
		e.subresource = pick(s, "", "endpoint")
		e.spec.Endpoint = s.console().address
		s.write(e)
		s.wait(0)
	}
}

func (s *story) withdraw() {
	e := s.newEdit(approver, "withdraws")
	e.spec.Approved = false
	s.write(e)
}

func (s *story) applyManifest() {
	s.write(edit{user: gitOps, title: "applies the manifest", form: s.sync, spec: s.manifest})
}

// commit changes the manifest, or takes the stored spec into Git.
func (s *story) commit() {
	if s.random.IntN(2) == 0 {
		s.manifest = s.shown.Spec
		s.manifest.Fingerprint = approvals.Unverified
	} else {
		s.change(&s.manifest)
	}
	s.approve(&s.manifest)
	s.applyManifest()
}

// recreate deletes the TalosMachine. Discovery or a later write creates it again.
func (s *story) recreate() {
	if s.random.IntN(2) == 0 {
		s.withdraw()
	}
	s.delete()
}

// reviewOf returns an edit with the hash of its review. The hash is empty if the dry run returns no review.
func (s *story) reviewOf(e edit) edit {
	dryRun := edit{user: approver, title: e.title, subresource: "approval", form: byMergePatch, spec: e.spec, dryRun: true}
	if review := s.write(dryRun).Review; review != nil {
		e.hash = review.Hash
		s.reviewed = append(s.reviewed, e)
	}
	return e
}

func (s *story) review() {
	e := s.newEdit(approver, "approves")
	s.approve(&e.spec)
	s.reviewOf(e)
}

// sendOldReview sends a hash late, or for the second time.
func (s *story) sendOldReview() {
	if len(s.reviewed) > 0 {
		s.write(pick(s, s.reviewed[len(s.reviewed)-1], pick(s, s.reviewed...)))
	}
}

// approveCorrectly follows the documentation: it waits until the status shows the machine in maintenance mode, and approves it once.
func (s *story) approveCorrectly(withHash bool) {
	if c := s.console(); c.node != nil || c.off {
		s.wipe()
	}
	s.locked(func() { s.record(approvals.Promised{}) })
	approved := false
	for end := time.Now().Add(approvals.Patience); s.console().node == nil && time.Now().Before(end); s.wait(20 * time.Second) {
		c := s.console()
		stored := s.get(s.subject)
		current := s.shown.Listed.Fingerprint == c.Fingerprint && s.shown.Listed.Medium == c.Medium
		if approved || !current || talos.KeepsConfiguration(stored) || stored.Status.Operation.Underway() {
			continue
		}
		s.correctEndpoint()
		e := s.newEdit(approver, "approves correctly")
		e.subresource = "approval"
		e.form = byMergePatch
		e.spec.Fingerprint = c.Fingerprint
		// This is often the stored choice, so that only the hash renews the approval.
		e.spec.Choice = approvals.Choice{Path: cmp.Or(c.System(), c.Disks[0]).Path}
		s.correctDiskRoles(&e.spec)
		s.approve(&e.spec)
		if withHash {
			e = s.reviewOf(e)
		}
		s.write(e)
		approved = true
	}
}
