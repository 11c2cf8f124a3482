<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Weft</short>
  <description>Agents, VXLAN and WireGuard. Allow it from the other nodes only.</description>
  <port protocol="tcp" port="6785"/>
  <port protocol="udp" port="6785-6786"/>
</service>
