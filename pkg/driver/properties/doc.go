// Package properties tests two promises for every driver, with generated faults between the driver and its devices (F-12):
//   - A Good value is the value of its address, and was measured during its read. An acknowledged write has reached its address.
//   - A faulty address or neighbour spoils only its own tags, and the driver recovers without a user.
//
// The checker in history_test.go knows only these promises. To try more scenarios:
//
//	go test ./pkg/driver/properties -seeds 1000
package properties
