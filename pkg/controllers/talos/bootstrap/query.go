package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"

	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// etcdState is the result of querying a machine for its etcd.
type etcdState int

// The states are ordered by how much they show. If a machine has several addresses, the highest state counts.
const (
	// unresponsive: no machine responds.
	unresponsive etcdState = iota
	// untrusted: the machine that responds does not prove that it belongs to this cluster.
	untrusted
	// inMaintenance: the machine that responds is in maintenance mode, so its identity is not proved.
	inMaintenance
	// otherMachine: another machine of this cluster responds.
	otherMachine
	// etcdUnknown: the machine responds, but does not report whether it has an etcd.
	etcdUnknown
	// notControlPlane: the machine is a worker, which has no etcd.
	notControlPlane
	// noEtcd: the machine has never had an etcd.
	noEtcd
	// etcdMember: the machine has an etcd.
	etcdMember
)

// etcdReport is the etcd state of one machine.
type etcdReport struct {
	subject
	state etcdState
	// address is the address at which it responded.
	address netip.Addr
	members []machine.EtcdMember
	// detail explains the state, without secrets.
	detail string
}

// query queries machines for their etcd. It limits the number at the same time and the time for each.
func (b *Bootstrapper) query(
	ctx context.Context, subjects []subject, bundle *secrets.Bundle, parallel int, timeout time.Duration,
) []etcdReport {
	var (
		asking  panics.Group
		reports = make([]etcdReport, len(subjects))
		slots   = make(chan struct{}, parallel)
	)
	for i, s := range subjects {
		asking.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			queryCtx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			reports[i] = b.queryOne(queryCtx, s, bundle)
		})
	}
	asking.Wait()
	return reports
}

// queryOne tries the addresses of a machine until the machine itself responds. It returns the most informative report.
func (b *Bootstrapper) queryOne(ctx context.Context, s subject, bundle *secrets.Bundle) etcdReport {
	best := etcdReport{subject: s, detail: "it has no address"}
	for i, addr := range s.addresses {
		session, report := b.connect(ctx, s, addr, machine.Access{Bundle: bundle, Role: machine.RoleReader})
		if session != nil {
			report = etcdOf(ctx, session, report, bundle)
			session.Close()
		}
		if i == 0 || report.state > best.state {
			best = report
		}
		// All states from etcdUnknown upwards count as a response of the machine itself, so its other addresses would add nothing.
		if best.state >= etcdUnknown {
			break
		}
	}
	return best
}

// connect opens a session with a machine. The session is nil if the machine does not respond at the address.
func (b *Bootstrapper) connect(ctx context.Context, s subject, addr netip.Addr, access machine.Access) (machine.Client, etcdReport) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	report := etcdReport{subject: s, address: addr}
	session, err := machine.Connect(ctx, b.Dial, machines.Target(addr), s.uuid, access)
	if err != nil {
		report.state = stateOf(err)
		report.detail = explain(err, access.Bundle)
	}
	return session, report
}

// etcdOf queries a machine whose identity is verified.
func etcdOf(ctx context.Context, session machine.Client, report etcdReport, bundle *secrets.Bundle) etcdReport {
	members, err := session.EtcdMembers(ctx)
	switch class := nodeerror.ClassOf(err); {
	case err == nil && len(members) > 0:
		report.state = etcdMember
		report.members = members
	case err == nil:
		report.state = etcdUnknown
		report.detail = "etcd names no members"
	case class == nodeerror.NotBootstrapped:
		report.state = noEtcd
	case class == nodeerror.Rejected:
		report.state = notControlPlane
		report.detail = explain(err, bundle)
	default:
		report.state = etcdUnknown
		report.detail = explain(err, bundle)
	}
	return report
}

// stateOf returns the state for an error of connect.
func stateOf(err error) etcdState {
	_, isOther := errors.AsType[*machine.OtherMachineError](err)
	failure, isKnown := errors.AsType[*nodeerror.Error](err)
	class := nodeerror.ClassOf(err)
	failedAtIdentity := isKnown && machine.Op(failure.Op) == machine.OpIdentity
	switch {
	case isOther:
		return otherMachine
	case failedAtIdentity && class != nodeerror.Unreachable:
		// This may be the right machine: it has a certificate of this cluster, and does not know its UUID early in its boot.
		return etcdUnknown
	}
	switch class {
	case nodeerror.InMaintenance:
		return inMaintenance
	case nodeerror.ClockSkew:
		return etcdUnknown // The certificate is from this cluster, so the machine may have an etcd.
	case nodeerror.Untrusted, nodeerror.Denied, nodeerror.NotTalos:
		return untrusted
	default:
		return unresponsive
	}
}

// explain returns the text of an error. It leaves out the text of unknown errors, which may have secrets.
func explain(err error, bundle *secrets.Bundle) string {
	other, isOther := errors.AsType[*machine.OtherMachineError](err)
	failure, isKnown := errors.AsType[*nodeerror.Error](err)
	switch {
	case isOther:
		return fmt.Sprintf("the machine that responds has the UUID %q", other.UUID)
	case !isKnown:
		return "the connection to the machine failed"
	case failure.Class == nodeerror.Unreachable:
		// Leave out the details. They have local port numbers, which would change the status at each attempt.
		return fmt.Sprintf("%s: no response", failure.Op)
	}
	text := fmt.Sprintf("%s: %s", failure.Op, failure.Class)
	if failure.Detail != "" {
		text += ": " + failure.Detail
	}
	return notice.Redacted(text, bundle)
}
