package talosnode

import "fmt"

// Swap exchanges the addresses of two nodes, as a DHCP server may do. Connections break, and maintenance mode gets new
// keys.
func Swap(a, b *Node) error {
	if a == b {
		return fmt.Errorf("node %s cannot swap addresses with itself", a.options.Name)
	}

	// Always lock in the same order, so that two parallel swaps cannot block each other.
	first := a
	second := b
	if b.options.Name < a.options.Name {
		first = b
		second = a
	}

	first.mu.Lock()
	defer first.mu.Unlock()

	second.mu.Lock()
	defer second.mu.Unlock()

	a.shutDownLocked()
	b.shutDownLocked()

	a.address, b.address = b.address, a.address

	for _, n := range []*Node{a, b} {
		if err := n.newLeafLocked(); err != nil {
			return err
		}

		if err := n.resumeLocked(); err != nil {
			return fmt.Errorf("node %s: %w", n.options.Name, err)
		}

		n.announceLocked()
		n.logf("has the address %s now", &n.address)
	}

	return nil
}
