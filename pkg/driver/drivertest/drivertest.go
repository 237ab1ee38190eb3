// Package drivertest helps tests to use a device of any protocol.
package drivertest

import (
	"context"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// ReadOne reads one channel and returns its value. A Bad value is an error; an Uncertain one is not.
func ReadOne(ctx context.Context, device driver.Device, channel driver.Channel) (any, error) {
	samples, err := device.Read(ctx, []driver.Channel{channel})
	if err != nil {
		return nil, err
	}
	if samples[0].Err != nil {
		return nil, samples[0].Err
	}
	return samples[0].Value, nil
}
