package driver

import "sync"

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

// minRecycled is the shortest list of samples that is used again.
const minRecycled = 16

// SamplePool has the results of earlier reads. The zero value is ready to use.
type SamplePool struct{ pool sync.Pool }

// Recycle implements Recycler.
func (p *SamplePool) Recycle(samples []Sample) {
	if cap(samples) >= minRecycled {
		p.pool.Put(&samples)
	}
}

// New returns n empty samples.
func (p *SamplePool) New(n int) []Sample {
	if n >= minRecycled {
		if previous, ok := p.pool.Get().(*[]Sample); ok && cap(*previous) >= n {
			samples := (*previous)[:n]
			clear(samples)
			return samples
		}
	}
	return make([]Sample, n)
}
