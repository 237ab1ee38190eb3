package modbustest

import "encoding/binary"

// Block is a range of holding registers or coils that a unit accepts only as a whole.
type Block struct {
	Coils   bool `json:"coils,omitempty"`
	Address int  `json:"address"`
	Count   int  `json:"count"`
}

// RequireBlock rejects writes of a part of a block with exception 3. It also rejects all write functions except 15 and 16 there.
func (u *Unit) RequireBlock(b Block) *Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.blocks = append(u.blocks, b)
	return u
}

// IgnoreFunction makes the unit neither execute nor respond to a function code.
func (u *Unit) IgnoreFunction(function byte) *Unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.ignored = append(u.ignored, function)
	return u
}

// splitBy reports whether a request writes into the block in another way than as a whole.
func (b Block) splitBy(pdu []byte) bool {
	function := pdu[0]
	written := Block{Coils: function == 5 || function == 15, Address: int(binary.BigEndian.Uint16(pdu[1:])), Count: 1}
	multiple := function == 15 || function == 16
	if multiple {
		written.Count = int(binary.BigEndian.Uint16(pdu[3:]))
	}
	overlaps := written.Coils == b.Coils && written.Address < b.Address+b.Count && b.Address < written.Address+written.Count
	return function > 4 && overlaps && (!multiple || written != b)
}
