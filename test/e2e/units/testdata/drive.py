# A drive with the state machine of CiA 402, on the Modbus TCP server of pymodbus. The arguments are a host and a port.
# It prints its speed after each change. SIGUSR1 trips it.
import signal
import sys
import threading
import time

from pymodbus.datastore import ModbusSequentialDataBlock, ModbusServerContext, ModbusSlaveContext
from pymodbus.server import StartTcpServer

CONTROL, SETPOINT, STATUS, SPEED, HEARTBEAT = 8501, 8602, 3201, 8604, 101
# Each state is its status word.
DISABLED, READY, SWITCHED_ON, ENABLED, QUICK_STOP, FAULT = 0x50, 0x31, 0x33, 0x37, 0x17, 0x38
# The next state for a state and a control word. The drive ignores all other pairs.
TRANSITIONS = {
    (DISABLED, 6): READY,
    (READY, 7): SWITCHED_ON,
    (SWITCHED_ON, 15): ENABLED,
    (ENABLED, 7): SWITCHED_ON,
    (ENABLED, 2): QUICK_STOP,
    **{(state, 0): DISABLED for state in (READY, SWITCHED_ON, ENABLED, QUICK_STOP)},
}

registers = ModbusSequentialDataBlock(0, [0] * 9000)
tripped = threading.Event()
signal.signal(signal.SIGUSR1, lambda *_: tripped.set())


def run():
    state, speed, last_control = DISABLED, 0, 0
    while True:
        control = registers.getValues(CONTROL)[0]
        state = TRANSITIONS.get((state, control), state)
        if state == FAULT and control & ~last_control & 128:
            state = DISABLED
        if tripped.is_set():
            tripped.clear()
            state = FAULT
        last_control = control
        target = registers.getValues(SETPOINT)[0] if state == ENABLED else 0
        if speed != target:
            speed = min(max(target, speed - 50), speed + 50)
            print(speed, flush=True)
        registers.setValues(STATUS, [state])
        registers.setValues(SPEED, [speed])
        registers.setValues(HEARTBEAT, [(registers.getValues(HEARTBEAT)[0] + 1) % 65536])
        time.sleep(0.1)


threading.Thread(target=run, daemon=True).start()
StartTcpServer(
    context=ModbusServerContext(slaves=ModbusSlaveContext(hr=registers, zero_mode=True), single=True),
    address=(sys.argv[1], int(sys.argv[2])),
    allow_reuse_address=True,
)
