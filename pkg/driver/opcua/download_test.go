package opcua

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua/opcuatest"
	"github.com/fieldplane/fieldplane/pkg/testkit"
)

// edited returns a tank after one random edit of its program. Each member keeps its own value.
func edited(random *rand.Rand, tank opcuatest.Structure) opcuatest.Structure {
	tank.Members = slices.Clone(tank.Members)
	i := random.IntN(len(tank.Members))
	member := &tank.Members[i]
	if inner, nested := member.Value.(opcuatest.Structure); nested {
		member.Value = edited(random, inner)
		return tank
	}
	switch random.IntN(5) {
	case 0:
		tank.Members = slices.Insert(tank.Members, i, opcuatest.Member{Name: fmt.Sprint("New", random.Int()), Value: int32(-1)})
	case 1:
		other := &tank.Members[random.IntN(len(tank.Members))]
		*member, *other = *other, *member
	case 2:
		if len(tank.Members) > 1 {
			tank.Members = slices.Delete(tank.Members, i, i+1)
		}
	default:
		if n, isInteger := member.Value.(int32); isInteger {
			member.Value = float32(n)
		} else {
			member.Value = int32(member.Value.(float32))
		}
	}
	if random.IntN(3) == 0 {
		tank.Encoding++
		tank.Type += uint32(random.IntN(2))
	}
	return tank
}

func hasMember(s opcuatest.Structure, name string) bool {
	return slices.ContainsFunc(s.Members, func(m opcuatest.Member) bool {
		inner, nested := m.Value.(opcuatest.Structure)
		return m.Name == name || (nested && hasMember(inner, name))
	})
}

// Req: F-12
func TestMembersAreRightAfterDownloads(t *testing.T) {
	for seed := range testkit.Cases(12, 60) {
		inPlant(t, 1, opcuatest.Options{NodesPerRead: []int{2, 40}[seed%2]}, func(t *testing.T, p *plant) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			valve := opcuatest.Structure{Type: 300, Encoding: 400, Members: []opcuatest.Member{
				{Name: "Open", Value: int32(2)}, {Name: "Flow", Value: int32(3), Alias: 501},
			}}
			tank := opcuatest.Structure{Type: 100, Encoding: 200, Members: []opcuatest.Member{
				{Name: "Level", Value: int32(0), Alias: 500}, {Name: "Heat", Value: int32(1)}, {Name: "Valve", Value: valve},
			}}
			p.channels = nil
			for _, member := range []string{"Level", "Heat", "Valve.Open", "Valve.Flow"} {
				p.channels = append(p.channels, driver.Channel{Address: opcuatest.NodeID("V0." + member), DataType: driver.Float64})
			}
			for range 6 {
				p.SetStructure("V0", tank)
				if random.IntN(4) == 0 {
					p.Reset()
				}
				var samples []driver.Sample
				for range 4 {
					time.Sleep(time.Second)
					samples = p.readAs("unit", time.Second)
					for i, sample := range samples {
						for _, seen := range append(sample.Changes.All(), sample) {
							right := !seen.Status.Good() || seen.Value == float64(i)
							require.True(t, right, "seed %d: %d is %+v in %+v", seed, i, seen, tank)
						}
					}
				}
				for i, name := range []string{"Level", "Heat", "Open", "Flow"} {
					require.Equal(t, hasMember(tank, name), samples[i].Status.Good(), "seed %d: %s: %v", seed, name, samples[i].Err)
				}
				tank = edited(random, tank)
			}
		})
	}
}

// tankWith returns a structure with the members Level and Heat in some order.
func tankWith(first, second string) opcuatest.Structure {
	values := map[string]int32{"Level": 95, "Heat": 1}
	members := []opcuatest.Member{{Name: first, Value: values[first]}, {Name: second, Value: values[second]}}
	return opcuatest.Structure{Type: 100, Encoding: 200, Members: members}
}

// Req: F-12
func TestDownloadWithUnreadableDefinitionIsBad(t *testing.T) {
	inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.SetStructure("V0", tankWith("Level", "Heat"))
		p.channels[0].Address += ".Level"
		require.Equal(t, int32(95), p.pollFor(4).Value)
		p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
			response := execute()
			if read, ok := request.(*ua.ReadRequest); ok {
				for i, node := range read.NodesToRead {
					if node.AttributeID == attributeDataTypeDefinition {
						busy := &ua.DataValue{EncodingMask: ua.DataValueStatusCode, Status: ua.StatusBadResourceUnavailable}
						response.(*ua.ReadResponse).Results[i] = busy
					}
				}
			}
			return response
		})
		p.SetStructure("V0", tankWith("Heat", "Level"))
		sample := p.pollFor(1)
		assert.True(t, sample.Status.Bad(), "%+v", sample)
		assert.Nil(t, sample.Changes)
		p.corrupt.Store(nil)
		assert.Equal(t, int32(95), p.pollFor(4).Value)
	})
}

// Req: F-12
func TestDownloadDuringSingleReadsIsNoticed(t *testing.T) {
	inPlant(t, 2, opcuatest.Options{Workers: 100}, func(t *testing.T, p *plant) {
		p.SetStructure("V0", tankWith("Level", "Heat"))
		p.channels[0].Address += ".Level"
		p.pollFor(4)
		respond := gateway{}.respond(func(node *ua.NodeID) bool { return node.StringID() == "V1" })
		p.intercept(func(request ua.Request, execute func() ua.Response) ua.Response {
			read, ok := request.(*ua.ReadRequest)
			single := ok && !opcuatest.IsSampling(read) && len(read.NodesToRead) == 1
			if single && read.NodesToRead[0].NodeID.StringID() == "V0" && read.NodesToRead[0].AttributeID == ua.AttributeIDValue {
				time.Sleep(100 * time.Millisecond)
				p.SetStructure("V0", tankWith("Heat", "Level"))
			}
			return respond(request, execute)
		})
		if samples, err := p.poll(); err == nil {
			assert.NotEqual(t, int32(1), samples[0].Value)
		}
		assert.Equal(t, int32(95), p.pollFor(4).Value)
	})
}

// Req: F-12
func TestDownloadBetweenTwoRequestsIsNoticed(t *testing.T) {
	for requests := range 16 {
		inPlant(t, 1, opcuatest.Options{NodesPerRead: 1}, func(t *testing.T, p *plant) {
			p.SetStructure("V0", tankWith("Level", "Heat"))
			left := requests
			p.intercept(func(_ ua.Request, execute func() ua.Response) ua.Response {
				if left--; left < 0 {
					p.SetStructure("V0", tankWith("Heat", "Level"))
				}
				return execute()
			})
			ctx := driver.WithRead(t.Context(), driver.ReadOptions{WithoutSubscription: true})
			var last any
			for range 5 {
				if samples, err := p.device.Read(ctx, []driver.Channel{{Address: opcuatest.NodeID("V0.Level")}}); err == nil {
					last = samples[0].Value
					require.Equal(t, int32(95), last, "download after %d requests", requests)
				}
			}
			assert.NotNil(t, last)
		})
	}
}

// Req: F-12, S-13
func TestWriteFollowsNamespaceThatMovesInSession(t *testing.T) {
	for _, hold := range []bool{false, true} {
		inPlant(t, 1, opcuatest.Options{}, func(t *testing.T, p *plant) {
			ctx := driver.With(t.Context(), driver.Options{Hold: hold})
			require.NoError(t, p.device.Write(ctx, p.channels[0], 1))
			p.MoveNamespace()
			require.NoError(t, p.device.Write(ctx, p.channels[0], 2))
			assert.Equal(t, int32(2), p.Value("V0"))
		})
	}
}

// Req: F-12
func TestStringsInLatin1KeepTheirCharacters(t *testing.T) {
	const sent, want = "Gr\xf6\xdfe", "Größe"
	variables := []opcuatest.Variable{{Path: "Text", Value: "", Unit: sent}, {Path: sent, Value: ""}}
	inPlant(t, 0, opcuatest.Options{Name: sent, Variables: variables}, func(t *testing.T, p *plant) {
		read := func(path string) driver.Sample {
			samples, err := p.device.Read(t.Context(), []driver.Channel{{Address: opcuatest.NodeID(path), WithProperties: true}})
			require.NoError(t, err)
			return samples[0]
		}
		for _, value := range []any{sent, want, ua.XMLElement(sent), ua.NewLocalizedText(sent), &ua.QualifiedName{Name: sent}} {
			p.Set("Text", value)
			assert.Equal(t, want, read("Text").Value, "%T", value)
		}
		assert.Equal(t, want, read("Text").Unit)
		p.SetStructure("Text", opcuatest.Structure{Type: 1, Encoding: 2, Members: []opcuatest.Member{{Name: sent, Value: sent}}})
		assert.Equal(t, want, read("Text."+want).Value)
		identity, err := p.device.Identify(t.Context())
		require.NoError(t, err)
		assert.Equal(t, want, identity.Product)
		list, err := p.device.Channels(t.Context(), 0)
		require.NoError(t, err)
		assert.True(t, slices.ContainsFunc(list.Items, func(c driver.ChannelInfo) bool { return c.Name == want }), "%+v", list.Items)
	})
}

// Req: P-06
func TestArrayWithElementNodesIsMarked(t *testing.T) {
	variables := []opcuatest.Variable{
		{Path: "T", Value: []int32{1, 2}}, {Path: "T2", Value: []int32{1, 2}},
		{Path: "T[1]", Value: int32(1)}, {Path: "T[2]", Value: int32(2)},
	}
	inPlant(t, 0, opcuatest.Options{Variables: variables}, func(t *testing.T, p *plant) {
		// The limit 2 leaves out the elements.
		for _, limit := range []int{0, 2} {
			list, err := p.device.Channels(t.Context(), limit)
			require.NoError(t, err)
			require.Equal(t, "T", list.Items[0].Name)
			for _, item := range list.Items {
				assert.Equal(t, item.Name == "T", item.Problem == driver.ReasonElementsListed, "%+v", item)
				assert.False(t, item.Refused(), item.Name)
			}
		}
	})
}

// Req: F-12
func TestLongArrayDoesNotHideTheNamespaces(t *testing.T) {
	inPlant(t, 2, opcuatest.Options{}, func(t *testing.T, p *plant) {
		p.Set("V0", make([]bool, maxElements+1))
		samples, err := p.device.Read(t.Context(), p.channels)
		require.NoError(t, err)
		assert.Equal(t, int32(0), samples[1].Value)
	})
}
