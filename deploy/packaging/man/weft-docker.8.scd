weft-docker(8) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weft-docker - Weft's network driver for Docker

# SYNOPSIS

*weft-docker* [_SOCKET_]

# DESCRIPTION

weft-docker connects Docker containers to Weft through the local agent. While
the agent runs and has not left its cluster, weft-docker creates the network
*weft* whenever Docker lacks it. To create another network, run:

```
docker network create -d weft --ipam-driver null NAME
```

The driver listens on _/run/docker/plugins/weft.sock_. systemd and OpenRC
start it together with weftd. With another
init system, start it as root before dockerd. Containers that are already
running keep working if the driver stops.

It reads container names and aliases from the Docker API at _SOCKET_, by default
_/run/docker.sock_. To use a different socket, change the command line with
*systemctl edit weft-docker*.

For each container with host ports, one more process holds them open and
keeps *docker-proxy* running for IPv6 visitors. It ends with the container.

Network names are saved in _/var/lib/weft-docker_, because they are not
available from dockerd while it is starting.

# SEE ALSO

*weftd*(8), *weftctl*(8)
