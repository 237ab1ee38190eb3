package conditions

import (
	"cmp"
	"math"
	"reflect"
	"strings"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/config"
	"github.com/fieldplane/fieldplane/pkg/unitruntime/values"
)

// replacesMeter reports whether a new config lets a tag read another number. Delays, framing and credentials only affect the connection.
func (m *Monitor) replacesMeter(set *values.Set, key runtimeapi.TagKey) bool {
	before := m.set.Config.Tag(key)
	after := set.Config.Tag(key)
	if before == nil || after == nil {
		return false
	}
	from := m.set.Config.Module(before.IOModule)
	to := set.Config.Module(after.IOModule)
	return !plantconfig.SameAddress(&from.Spec, &to.Spec) || !reflect.DeepEqual(meterOf(&from, before), meterOf(&to, after))
}

// meterOf returns the settings that locate, decode and scale a tag's value behind the device's address, in one notation.
func meterOf(module *config.Module, t *config.Tag) []any {
	spec := &module.Spec
	// The path of an endpoint can select one of several OPC UA servers.
	_, path, _ := strings.Cut(strings.Replace(protocol.SettingsOf(spec).Endpoint, "://", "", 1), "/")
	return []any{module.UID, spec.Simulation, path, rawValueOf(spec, t.Channel), rawValueOf(spec, t.Exponent), t.Scaling}
}

// rawValueOf returns the location and the encoding of a channel.
func rawValueOf(spec *v1alpha1.IOModuleSpec, c driver.Channel) []any {
	if c.Address == "" {
		return nil
	}
	order := cmp.Or(v1alpha1.WordOrder(c.WordOrder), protocol.SettingsOf(spec).Layout.WordOrder)
	swapsBytes := order == v1alpha1.WordOrderBADC || order == v1alpha1.WordOrderDCBA
	_, highest := c.DataType.Limits()
	oneWord := c.DataType.Integer() && highest <= math.MaxUint16
	swapsWords := !oneWord && (order == v1alpha1.WordOrderCDAB || order == v1alpha1.WordOrderDCBA)
	return []any{protocol.Of(spec).AddressKey(spec, c.Address), c.DataType, max(c.Count, 1), swapsBytes, swapsWords}
}
