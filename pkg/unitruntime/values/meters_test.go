package values

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/artifacts/profiles"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
)

// Req: S-15
//
//test:extended
func TestDocumentedPeriodsFitTwelveSerialMeters(t *testing.T) {
	for _, page := range []string{"read-a-meter.md", "add-a-device.md"} {
		inPlant(t, page, func(t *testing.T, p *plant) {
			text, err := os.ReadFile("../../../docs/howto/" + page)
			require.NoError(t, err)
			periods := regexp.MustCompile(`(?s)probe: \{period: (\w+)\}.*?tagsFrom:.*?period: (\w+)`).FindStringSubmatch(string(text))
			require.NotNil(t, periods, "the example needs a period for the probe and for the tags")
			u := p.readMeters(12, periods[1], periods[2])
			during(time.Minute, func() {
				_, uncertain, bad := u.store.Count()
				require.Zero(t, uncertain+bad)
			})
			assert.False(t, u.hasOldTags())
		})
	}
	inPlant(t, "the default periods are too short for three", func(t *testing.T, p *plant) {
		assert.True(t, p.readMeters(3, "1s", "1s").hasOldTags())
	})
}

func (u *unit) hasOldTags() bool {
	return slices.ContainsFunc(u.Connections(), func(c runtimeapi.ModuleConnection) bool { return c.OldTags != "" })
}

// readMeters returns a Unit that has read all channels of some SDM630 meters on one serial line for a minute.
func (p *plant) readMeters(count int, probePeriod, tagPeriod string) *unit {
	manifest, err := profiles.Files.ReadFile("eastron-sdm630.yaml")
	require.NoError(p.t, err)
	var profile v1alpha1.DeviceProfile
	require.NoError(p.t, yaml.Unmarshal(manifest, &profile))

	gateway := modbustest.New(deviceAddress)
	gateway.MaxClients(1)
	var names, tags []string
	for id := 1; id <= count; id++ {
		gateway.Unit(byte(id)).SetInput(0, make([]uint16, 400)...)
		gateway.Unit(byte(id)).Intercept(at9600Baud)
		names = append(names, fmt.Sprint(id))
		for _, channel := range profile.Spec.Channels {
			const entry = `{"controlModule":"m%[1]d","ioModule":"%[1]d","name":%q,"address":%q,"dataType":%q,"period":%q}`
			tags = append(tags, fmt.Sprintf(entry, id, channel.Name, channel.Address, channel.DataType, tagPeriod))
		}
	}
	settings, err := json.Marshal(profile.Spec.Modbus)
	require.NoError(p.t, err)
	members := settings[1 : len(settings)-1]
	p.start(gateway, fmt.Sprintf(`"protocol":"modbus","probe":{"period":%q},"modbus":{"endpoint":"tcp://%s","unitID":$NAME,%s}`,
		probePeriod, deviceAddress, members))
	p.share(true, names...)
	u := p.newUnit(1)
	u.apply(names, false, tags...)
	time.Sleep(time.Minute)
	return u
}

// at9600Baud delays a response like a meter on a serial line.
func at9600Baud(request []byte, execute func() []byte) []byte {
	const (
		byteTime = 11 * time.Second / 9600
		// framing counts the unit id, the checksum and the silence of both frames, in bytes.
		framing  = 13
		reaction = 60 * time.Millisecond
	)
	response := execute()
	time.Sleep(reaction + time.Duration(len(request)+len(response)+framing)*byteTime)
	return response
}
