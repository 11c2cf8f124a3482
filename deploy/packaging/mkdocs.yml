# To build the manual as a website in build-site: mkdocs build --strict -f
# deploy/packaging/mkdocs.yml
site_name: Weft
docs_dir: ../../docs
site_dir: ../../build-site
use_directory_urls: false # Keeps links working without a web server.
theme:
  name: readthedocs
  highlightjs: false # The theme would load highlight.js from a third-party site.
nav:
- index.md
- concepts.md
- Tutorials:
  - tutorials/kubernetes.md
  - tutorials/docker.md
  - tutorials/homes.md
  - tutorials/public.md
- Install:
  - install/requirements.md
  - install/kubernetes.md
  - install/helm.md
  - install/gitops.md
  - install/platforms.md
  - install/linux.md
  - install/other-linux.md
  - install/build.md
  - install/automation.md
  - install/k3s.md
  - install/migrate.md
- Connect:
  - Docker and podman: guides/containers.md
  - guides/existing-application.md
  - guides/reverse-proxy.md
  - guides/runtimes.md
  - Nodes behind NAT: guides/homes.md
  - Homes without a cloud machine: guides/homes-only.md
  - guides/publish.md
  - guides/clients.md
  - guides/routes.md
  - guides/plain-machines.md
  - guides/ipv6.md
  - guides/multicast.md
- Secure:
  - guides/encryption.md
  - guides/network-policy.md
  - guides/flows.md
  - operate/managers.md
  - operate/secrets.md
  - SECURITY.md
- Operate:
  - operate/troubleshooting.md
  - operate/monitoring.md
  - operate/configure.md
  - guides/addresses.md
  - guides/underlay.md
  - guides/fast-path.md
  - guides/etcd.md
  - operate/upgrade.md
  - operate/uninstall.md
- Reference:
  - weftctl: reference/weftctl.md
  - Settings: reference/settings.md
  - reference/cni.md
  - reference/host.md
  - Faults: reference/faults.md
  - Metrics: reference/metrics.md
  - reference/limits.md
  - reference/compatibility.md
  - reference/tested.md
  - reference/benchmarks.md
  - reference/glossary.md
  - reference/licence.md
- Work on Weft:
  - CONTRIBUTING.md
  - internals/architecture.md
  - internals/house.md
  - internals/protocol.md
  - internals/policy.md
  - internals/networks.md
  - internals/access.md
  - internals/threats.md
  - internals/flows.md
  - internals/promises.md
  - internals/ebpf.md
  - internals/decisions.md
  - internals/releasing.md
