package machine

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"strings"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

const (
	// membersTimeout limits the request for the members. If etcd does not run, the node would wait for it until the caller
	// cancels the request.
	membersTimeout = 5 * time.Second
	// maxMembers limits the number of members. etcd recommends at most seven.
	maxMembers = 64
	// maxPeerURLs limits the number of addresses of a member.
	maxPeerURLs = 16
)

// EtcdMembers first checks whether etcd has data, as Talos does before a bootstrap. A node without an etcd and a node whose
// etcd is down both do not respond to a request for members. Confusing them would lead to the bootstrap of a second
// cluster. QueryLocal is necessary, because otherwise another control plane node could
// respond.
func (s *session) EtcdMembers(ctx context.Context) ([]EtcdMember, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	hasData, err := s.etcdHasData(ctx)
	if err != nil {
		return nil, s.readError(ctx, OpEtcdMembers, err)
	}
	if !hasData {
		return nil, s.failure(OpEtcdMembers, nodeerror.NotBootstrapped, "etcd has never run on this node")
	}

	askCtx, cancelAsk := context.WithTimeout(ctx, membersTimeout)
	defer cancelAsk()
	resp, err := client.FilterMessages(s.machine.EtcdMemberList(askCtx, &machineapi.EtcdMemberListRequest{QueryLocal: true}))
	if err != nil {
		failure := s.readError(ctx, OpEtcdMembers, err)
		if failure.Class == nodeerror.Unreachable && s.isConnected(ctx) {
			// The node has just responded, so etcd must be down.
			failure.Class = nodeerror.NodeError
			failure.Detail = "etcd has data on this node but does not respond"
		}
		return nil, failure
	}

	var members []EtcdMember
	for _, message := range resp.GetMessages() {
		for _, member := range message.GetMembers() {
			if len(members) == maxMembers {
				break
			}
			members = append(members, EtcdMember{
				ID: member.GetId(), Hostname: apid.Clean(member.GetHostname()), Learner: member.GetIsLearner(),
				Addresses: peerAddresses(member.GetPeerUrls()),
			})
		}
	}

	if len(members) == 0 {
		return nil, s.failure(OpEtcdMembers, nodeerror.NodeError, "etcd returned no members")
	}
	return members, nil
}

// peerAddresses returns the IP addresses in the peer URLs of a member.
func peerAddresses(urls []string) []netip.Addr {
	var addresses []netip.Addr
	for _, url := range urls[:min(len(urls), maxPeerURLs)] {
		if peer, err := netip.ParseAddrPort(strings.TrimPrefix(url, "https://")); err == nil {
			addresses = append(addresses, peer.Addr().WithZone("").Unmap())
		}
	}
	return addresses
}

// etcdHasData reports whether etcd has data on the node. If it returns an error, the result is unknown, even if the directory does not
// exist: early in the boot, the disk is not mounted yet.
func (s *session) etcdHasData(ctx context.Context) (bool, error) {
	if err := s.checkEtcdMount(ctx); err != nil {
		return false, err
	}
	ctx, cancel := context.WithCancel(ctx) // ends the stream after the first entries
	defer cancel()
	stream, err := s.machine.List(ctx, &machineapi.ListRequest{Root: constants.EtcdDataPath})
	if err != nil {
		return false, err
	}
	// The listing includes the directory itself, as ".". Any other entry is data. A listing without the directory proves nothing.
	seenRoot := false
	for {
		entry, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF) && seenRoot:
			return false, nil
		case errors.Is(err, io.EOF):
			return false, errNoDirectory
		case isMissingFile(err):
			return false, errNoDirectoryYet
		case err != nil:
			return false, err
		case entry.GetError() != "" || entry.GetMetadata().GetError() != "":
			return false, errNoDirectory
		case entry.GetRelativeName() != "." && entry.GetRelativeName() != "":
			return true, nil
		}
		seenRoot = true
	}
}

var (
	errNoDirectory    = errors.New("the node cannot read etcd's data directory")
	errNoDirectoryYet = errors.New("the node installs Talos or starts, and has no directory for etcd yet")
)

func (s *session) Bootstrap(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := client.FilterMessages(s.machine.Bootstrap(ctx, &machineapi.BootstrapRequest{}))
	return s.changeError(ctx, OpBootstrap, errorRules{changes: true, alreadyExists: nodeerror.AlreadyBootstrapped}, err)
}

func (s *session) Reboot(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := client.FilterMessages(s.machine.Reboot(ctx, &machineapi.RebootRequest{}))
	return s.changeError(ctx, OpReboot, errorRules{changes: true}, err)
}

// changeError returns the error of an operation that changes the node but has no configuration.
func (s *session) changeError(ctx context.Context, op Op, rules errorRules, err error) error {
	if err == nil {
		return nil
	}
	failure := s.codeError(ctx, op, rules, err)
	if status := client.Status(err); status != nil {
		if text := apid.Scrub(status.Message()); text != "" {
			failure.Detail += ": " + text
		}
	}
	return failure
}
