# The extension service that runs the binary built from the hardware directory.
name: hardware
restart: always
logToConsole: true
container:
  entrypoint: /hardware
  mounts:
    - {type: bind, source: /sys/class/dmi/id, destination: /dmi, options: [bind, ro]}
    - {type: bind, source: /system/run/machined, destination: /system/run/machined, options: [bind, ro]}
    - {type: bind, source: /system/run/hardware, destination: /system/run/hardware, options: [bind, rw]}
    - {type: bind, source: /system/state, destination: /system/state, options: [bind, rw]}
