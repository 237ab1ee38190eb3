// Package properties tests the same promises for every driver (requirement F-12):
//
//   - A Good value is the value of its address, and was measured during its read. An acknowledged write has reached its address.
//   - A faulty address affects only the tags of its request. A faulty device on a shared line affects only its own tags. The driver
//     recovers without a user.
//   - A device with a permanent fault has one state and one true message.
//
// One test generates faults between a driver and its devices. Another runs the devices that each break one assumption of
// docs/architecture/assumptions.md. The checkers know only the promises. To try more generated scenarios:
//
//	go test ./pkg/driver/properties -seeds 1000
package properties
