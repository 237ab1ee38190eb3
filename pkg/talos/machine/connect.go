package machine

import (
	"context"
	"fmt"

	"github.com/fieldplane/fieldplane/pkg/talos/identity"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
)

// OtherMachineError is the error for an address at which another machine of the cluster responds.
type OtherMachineError struct {
	Address string
	// UUID is the one that the machine reports.
	UUID string
}

func (e *OtherMachineError) Error() string {
	return fmt.Sprintf("another machine responds at %s: its UUID is %q", e.Address, e.UUID)
}

// Connect opens a session with the machine that has the UUID, and verifies the UUID on that connection. The certificate does not
// prove it: every node of the cluster has one, and addresses move.
func Connect(ctx context.Context, dial Factory, address, uuid string, access Access) (Client, error) {
	session, _, err := ConnectAndRead(ctx, dial, address, uuid, access)
	return session, err
}

// ConnectAndRead is Connect, and also returns the machine's hardware.
func ConnectAndRead(ctx context.Context, dial Factory, address, uuid string, access Access) (Client, maintenance.Hardware, error) {
	session, err := dial(ctx, address, access)
	if err != nil {
		return nil, maintenance.Hardware{}, err
	}
	read, err := session.Identity(ctx)
	found := identity.UUID(read.UUID)
	isExpected := found != "" && found == uuid
	if err == nil && !isExpected {
		err = &OtherMachineError{Address: address, UUID: found}
	}
	if err != nil {
		session.Close()
		return nil, maintenance.Hardware{}, err
	}
	return session, read, nil
}
