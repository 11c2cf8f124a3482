<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Weft</short>
  <description>Agents, VXLAN, WireGuard, and DNS for this host's containers.</description>
  <port protocol="tcp" port="6785"/>
  <port protocol="udp" port="6785-6786"/>
  <port protocol="udp" port="6788"/>
  <port protocol="tcp" port="785"/>
  <port protocol="udp" port="785"/>
</service>
