package driver

// Output is one location in a device that a write changes: a register, a coil, a node, a tag, or a part of one.
type Output struct {
	// Location is the same text for all notations of an address.
	Location string
	// Kind and Part identify the part, for example "bit" and "3". Both are empty for the whole location.
	Kind, Part string
}

// Overlaps reports whether a write to one output may change the other. Parts of different kinds may overlap.
func (o Output) Overlaps(other Output) bool {
	separateParts := o.Kind == other.Kind && o.Part != other.Part
	return o.Location == other.Location && !separateParts
}
