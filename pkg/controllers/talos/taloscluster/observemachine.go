package taloscluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/addresses"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

const (
	// connectTimeout bounds the connection to one address, and readTimeout the requests on it.
	connectTimeout = 10 * time.Second
	readTimeout    = 20 * time.Second
)

// observation is what the server has read from the Talos API of one machine. Its messages have no secrets. It is filled in stages, and a
// failed stage leaves the fields of the later stages empty:
//
//  1. Connect, and check the machine's identity   a failure sets contactProblem
//  2. Read the status and the programs            a failure sets statusProblem
//  3. Read the configurations, boot ID and etcd   only if the machine is up
//
// A machine in maintenance mode has no certificate of the cluster. It fails in the first stage.
type observation struct {
	observedAt time.Time
	// address is the address from which this observation comes. A machine can have several.
	address netip.Addr
	// atEndpoint is true if address is spec.endpoint.
	atEndpoint bool
	// contactProblem is set if the machine has not proved its identity.
	contactProblem *v1alpha1.Blocker
	// maintenanceMode is true if a machine in maintenance mode has responded. fingerprint is that of its certificate.
	maintenanceMode bool
	fingerprint     string
	// leftMaintenance becomes true, and stays true, with the first observation that gets no response in maintenance mode. It distinguishes
	// a machine that has returned to that mode from a new machine that has not left it yet.
	leftMaintenance bool

	// hardware is empty if there is a contactProblem.
	hardware maintenance.Hardware
	// reported is empty if there is a contactProblem or a statusProblem.
	reported      machine.Status
	statusProblem *v1alpha1.Blocker

	// The following fields are empty unless the machine is up.

	programs machine.Programs
	// running is empty if there is a configProblem.
	running       configurations
	configProblem string
	// bootID changes with each boot. It is read only while the machine has an operation or a change on trial.
	bootID string
	// etcdMembers is empty unless the etcd on the machine responds.
	etcdMembers []machine.EtcdMember
}

// configurations are the configuration that a machine runs, and the one for its next boot.
type configurations struct {
	// active is the running configuration, and next is the configuration for the next boot, both exactly as the machine has sent them. next
	// is nil if Talos reports none.
	active, next []byte
	// config is the normalized form of active, and hash and summary are computed from it. unknownDocuments are the YAML documents of active
	// that only a newer Talos knows. The server sends them back with each change, so that they are not lost.
	config, unknownDocuments []byte
	hash                     string
	summary                  render.Summary
	// hasKeys is true if the machine has the keys of a control plane of the cluster.
	hasKeys bool
	// fromBundle is true if all its secrets are those of the cluster's bundle.
	fromBundle bool
	// staged is the normalized form of next, or nil if that is the running configuration.
	staged []byte
}

func notQueried() observation {
	return observation{contactProblem: problem(v1alpha1.ReasonNotObserved, "the server does not query the machine")}
}

// inMaintenance reports whether a machine in maintenance mode responds at spec.endpoint. It cannot prove its identity.
func (o *observation) inMaintenance() bool { return o.maintenanceMode && o.atEndpoint }

// mayReuse reports whether the previous observation of m, which has the given age, can be used again. The cluster is reconciled every few
// seconds while another machine applies a change, installs or reboots. Querying all machines that often is not necessary, because no
// operation can begin on them while the other machine has the cluster's lock.
func (s *observedState) mayReuse(m *member, age time.Duration) bool {
	holder := s.holder()
	otherHasLock := holder != nil && holder != m
	if !otherHasLock || age >= waitingInterval {
		return false
	}
	return holder.operation().In(v1alpha1.StepApplying, v1alpha1.StepInstalling, v1alpha1.StepRebooting)
}

// observeMachine tries the addresses of a machine until it responds.
func (o Options) observeMachine(ctx context.Context, s *observedState, m *member, previous observation) observation {
	best := observation{contactProblem: problem(v1alpha1.ReasonEndpointInvalid,
		fmt.Sprintf("spec.endpoint %q is not an IPv4 address", m.Spec.Endpoint))}
	for i, address := range addresses.Of(m.TalosMachine) {
		seen := o.observeAt(ctx, s, m, address, previous)
		// Prefer an address at which the machine responds. Among failures, prefer any other one to "unreachable".
		showsMore := seen.contactProblem == nil || best.contactProblem.Reason == v1alpha1.ReasonUnreachable
		if i == 0 || showsMore {
			best = seen
		}
		if best.contactProblem == nil {
			break
		}
	}
	best.observedAt = o.Clock.Now()
	best.leftMaintenance = previous.leftMaintenance || !best.maintenanceMode
	return best
}

func (o Options) observeAt(ctx context.Context, s *observedState, m *member, address netip.Addr, previous observation) observation {
	seen := observation{address: address, atEndpoint: address.String() == m.Spec.Endpoint}
	session, hardware, err := o.connect(ctx, s, m, address, machine.RoleAdmin)
	if err != nil {
		seen.contactProblem = explainContact(address, err, s.bundle)
		if seen.contactProblem.Reason == v1alpha1.ReasonUnreachable && !m.controlPlane() && m.hasRun() {
			seen.contactProblem.Message += ". After a boot, a worker responds only if its clock is right and a control plane runs"
		}
		if failure, ok := errors.AsType[*nodeerror.Error](err); ok && failure.Class == nodeerror.InMaintenance {
			seen.maintenanceMode = true
			seen.fingerprint = failure.Fingerprint
		}
		return seen
	}
	defer session.Close()
	seen.hardware = hardware
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()

	if seen.reported, seen.programs, err = readStatus(ctx, session, s.bundle, previous.reported); err != nil {
		seen.statusProblem = explainContact(address, err, s.bundle)
	}
	if !seen.reported.IsUp() {
		return seen
	}
	if seen.running, err = readConfigurations(ctx, session, s.bundle, previous.running); err != nil {
		seen.configProblem = err.Error()
	}
	// Ignore the errors of the next two requests. The fields then stay empty, which makes the plan wait.
	if m.operation() != nil || m.Status.Trial != nil {
		seen.bootID, _ = session.BootID(ctx)
	}
	if m.controlPlane() {
		seen.etcdMembers, _ = session.EtcdMembers(ctx)
	}
	return seen
}

// connect opens a session with a machine that has proved its identity, and returns its hardware.
func (o Options) connect(
	ctx context.Context, s *observedState, m *member, address netip.Addr, role machine.Role,
) (machine.Client, maintenance.Hardware, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	return machine.ConnectAndRead(ctx, o.Dial, machines.Target(address), m.Spec.Identity.UUID, machine.Access{Bundle: s.bundle, Role: role})
}

func readStatus(
	ctx context.Context, session machine.Client, bundle *secrets.Bundle, previous machine.Status,
) (machine.Status, machine.Programs, error) {
	var programs machine.Programs
	status, err := session.Status(ctx)
	if err == nil && status.IsUp() {
		programs, err = session.Programs(ctx)
	}
	if err != nil {
		return machine.Status{}, machine.Programs{}, err
	}
	redactStatus(&status, &programs, bundle, previous)
	return status, programs, nil
}

// redactStatus removes secrets from all strings of a machine that may appear in the status of its TalosMachine.
func redactStatus(status *machine.Status, programs *machine.Programs, bundle *secrets.Bundle, previous machine.Status) {
	texts := []*string{&status.Stage, &status.TalosVersion}
	for i := range status.Unmet {
		texts = append(texts, &status.Unmet[i])
	}
	for i := range programs.Failures {
		texts = append(texts, &programs.Failures[i].Program, &programs.Failures[i].Cause)
	}
	for _, text := range texts {
		// Redacting is slow, so skip a stage or version that the previous observation has already redacted.
		if *text != previous.Stage && *text != previous.TalosVersion {
			*text = notice.Redacted(*text, bundle)
		}
	}
}

// readConfigurations reads and parses the configurations of a machine. If they are the same as in previous, it returns previous without
// parsing them again. Its error has no secrets.
func readConfigurations(
	ctx context.Context, session machine.Client, bundle *secrets.Bundle, previous configurations,
) (configurations, error) {
	var read configurations
	var err error
	if read.active, err = session.Configuration(ctx); err == nil {
		read.next, err = session.NextConfiguration(ctx)
	}
	if err != nil {
		return configurations{}, errors.New(machines.Explain(err, bundle))
	}
	if bytes.Equal(read.active, previous.active) && bytes.Equal(read.next, previous.next) {
		return previous, nil
	}

	read.config, read.unknownDocuments, err = render.Normalize(read.active)
	hasStaged := read.next != nil && !bytes.Equal(read.next, read.active)
	if err == nil && hasStaged {
		read.staged, _, err = render.Normalize(read.next)
	}
	if err != nil {
		return configurations{}, err
	}
	read.hash = render.HashOf(read.config)
	read.summary = render.Summarize(read.config)
	read.hasKeys = render.HasKeys(read.config, bundle)
	read.fromBundle = render.IsFromBundle(read.config, bundle)
	return read, nil
}

// explainContact returns the problem for an error of a session. It leaves out details that change with every attempt, and the text of
// unknown errors, which may have secrets.
func explainContact(address netip.Addr, err error, bundle *secrets.Bundle) *v1alpha1.Blocker {
	if other, ok := errors.AsType[*machine.OtherMachineError](err); ok {
		return problem(v1alpha1.ReasonIdentityMismatch,
			fmt.Sprintf("another machine of the cluster responds at %s, with UUID %q", address, other.UUID))
	}
	switch nodeerror.ClassOf(err) {
	case nodeerror.Unreachable, nodeerror.OutcomeUnknown:
		return problem(v1alpha1.ReasonUnreachable, fmt.Sprintf("no machine responds at %s", address))
	case nodeerror.NotTalos:
		return problem(v1alpha1.ReasonNodeError, fmt.Sprintf("the response from %s is not from a Talos machine", address))
	case nodeerror.InMaintenance:
		return problem(v1alpha1.ReasonBackInMaintenance,
			fmt.Sprintf("%s is in maintenance mode again: the machine was wiped or reinstalled", address))
	case nodeerror.Untrusted:
		return problem(v1alpha1.ReasonUntrusted, fmt.Sprintf(
			"the machine at %s has no certificate of the cluster's bundle. It belongs to another cluster, or the bundle was replaced",
			address))
	case nodeerror.IdentityAbsent:
		return problem(v1alpha1.ReasonNodeError, fmt.Sprintf("the machine at %s does not report its UUID yet", address))
	case nodeerror.ClockSkew:
		failure, _ := errors.AsType[*nodeerror.Error](err)
		return problem(v1alpha1.ReasonClockSkew, notice.Redacted(fmt.Sprintf("the machine at %s: %s", address, failure.Detail), bundle))
	case nodeerror.Denied:
		return problem(v1alpha1.ReasonUntrusted, machines.Explain(err, bundle))
	case nodeerror.InvalidAccess:
		return problem(v1alpha1.ReasonBundleInvalid, machines.Explain(err, bundle))
	default:
		return problem(v1alpha1.ReasonNodeError, machines.Explain(err, bundle))
	}
}
