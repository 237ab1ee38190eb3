package opcua

import (
	"errors"
	"fmt"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// serverStatus is a status code from the server with a readable text.
type serverStatus ua.StatusCode

func (s serverStatus) Error() string { return "the server reports " + statusText(ua.StatusCode(s)) }

// statusError returns the error for the status of one node. It does not concern the link.
func statusError(status ua.StatusCode) *driver.Error {
	m := meaningOf(status)
	if !m.responded {
		// For example BadTimeout from a device behind the server. The server itself responds.
		m.reason = driver.ReasonDeviceFailure
	}
	return deviceError(m.reason, "%w", serverStatus(status))
}

// withChannelName adds the channel's name to an error of the device.
func withChannelName(channel driver.Channel, err error) error {
	if failure, ok := errors.AsType[*driver.Error](err); ok && failure.Responded {
		return channelFailure(channel, failure)
	}
	return err
}

func channelFailure(channel driver.Channel, failure *driver.Error) *driver.Error {
	return &driver.Error{Reason: failure.Reason, Responded: failure.Responded, Err: fmt.Errorf("channel %q: %w", channel.Name, failure.Err)}
}

// isUnknown reports whether the server does not know the node.
func isUnknown(err error) bool {
	status, ok := errors.AsType[serverStatus](err)
	return ok && isUnknownNode(ua.StatusCode(status))
}

// refused returns the sample of a channel without a value. It has the server's status if there is one.
func refused(channel driver.Channel, err *driver.Error) driver.Sample {
	sample := driver.Refused(channelFailure(channel, err))
	if status, ok := errors.AsType[serverStatus](err); ok {
		sample.Status = driver.StatusCode(status)
	}
	return sample
}
