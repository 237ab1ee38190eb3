package modbus

import "github.com/fieldplane/fieldplane/pkg/driver"

// minRecycled is the shortest list of samples that is used again.
const minRecycled = 16

// Recycle implements driver.Recycler.
func (d *device) Recycle(samples []driver.Sample) {
	if cap(samples) >= minRecycled {
		d.recycled.Put(&samples)
	}
}

// newSamples returns n empty samples.
func (d *device) newSamples(n int) []driver.Sample {
	if n >= minRecycled {
		if former, ok := d.recycled.Get().(*[]driver.Sample); ok && cap(*former) >= n {
			samples := (*former)[:n]
			clear(samples)
			return samples
		}
	}
	return make([]driver.Sample, n)
}
