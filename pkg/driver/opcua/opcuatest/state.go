package opcuatest

import "github.com/gopcua/opcua/ua"

// Operating modes of a Siemens CPU.
const (
	ModeStop         = 4
	ModeStartup      = 6
	ModeRun          = 8
	ModeRunRedundant = 9
	ModeDefective    = 13
)

// operatingMode is the node of the mode. Its namespace has index 3, as in a real CPU.
func operatingMode() *ua.NodeID { return ua.NewStringNodeID(3, "OperatingMode") }

func (s *Server) addOperatingMode() error {
	s.nodes[ua.NewNumericNodeID(0, namespaceArray).String()].value = ua.MustVariant([]string{
		"http://opcfoundation.org/UA/", Namespace, "http://opcfoundation.org/UA/DI/", "http://www.siemens.com/simatic-s7-opcua",
	})
	mode, err := variable(operatingMode(), "OperatingMode", 0, int32(ModeRun))
	s.nodes[operatingMode().String()] = mode
	return err
}

// SetMode sets the operating mode of a server with Options.Simatic. Like a real CPU, the server stays Running in every mode. It returns
// the last values, accepts writes and reads them back.
func (s *Server) SetMode(mode int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodes[operatingMode().String()].value = ua.MustVariant(mode)
}

// SetState sets the state that the server reports. Its variables work in every state.
func (s *Server) SetState(state ua.ServerState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodes[ua.NewNumericNodeID(0, serverState).String()].value = ua.MustVariant(int32(state))
}
