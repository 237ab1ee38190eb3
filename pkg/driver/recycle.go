package driver

// Recycler is a Device that can use the memory of samples again. They are most of the garbage of a program that reads many tags.
type Recycler interface {
	// Recycle takes back the result of a Read. The caller may keep copies of samples, but must no longer use the slice.
	Recycle(samples []Sample)
}

// Recycle gives the result of a Read back to its device, if that is a Recycler.
func Recycle(device Device, samples []Sample) {
	if recycler, ok := device.(Recycler); ok {
		recycler.Recycle(samples)
	}
}
