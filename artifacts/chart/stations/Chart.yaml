apiVersion: v2
name: stations
description: Identical pump stations from a list of addresses. An example to copy.
version: 0.1.0
