# SPDX-License-Identifier: Apache-2.0
# The provisioner behind `vagrant provision --provision-with test`. It runs once, and sends commands
# to all three machines. It removes its test pods and policy afterwards, even if it fails.

require "json"
require "shellwords"

class WeftTest < Vagrant.plugin("2", :provisioner)
  PODS = { "web" => :n1, "db" => :n2, "job" => :n3 }.freeze
  ON_MANAGER = "web" # only a manager can change policies, and n1 is the only one
  OPEN = 5432
  CLOSED = 5433
  POLICY = {
    apiVersion: "networking.k8s.io/v1", kind: "NetworkPolicy",
    metadata: { name: "db-only", namespace: "test" },
    spec: { podSelector: { matchLabels: { app: "db" } },
            ingress: [{ from: [{ podSelector: { matchLabels: { app: "web" } } }],
                        ports: [{ port: OPEN }] }] }
  }.freeze
  WAIT_S = 120

  class Failed < Vagrant::Errors::VagrantError
    def error_message
      "The test has failed: #{extra_data[:why]}"
    end
  end

  class Plugin < Vagrant.plugin("2")
    name "weft-test"
    provisioner(:weft_test) { WeftTest }
  end

  def provision
    PODS.each_key do |pod|
      next if machine(pod).communicate.ready?

      raise Failed, why: "#{PODS[pod]} does not run: run 'vagrant up' first"
    end
    begin
      play
    ensure
      clean
    end
    @machine.ui.success("The test has passed.")
  end

  private

  def play
    @addresses = PODS.keys.to_h { |pod| [pod, attach(pod)] }
    check_pings
    must_connect("job", OPEN)
    must_connect("web", CLOSED)
    passed("pods on the three machines reach each other")
    run(ON_MANAGER, loading([POLICY]), "the policy was not loaded")
    run("job", retrying("! #{connecting('job', OPEN)}"), "the policy has no effect")
    check_policy
    passed("a policy on n2 admits one pod to one port, and refuses the others")
    reboot(machine("db"))
    @addresses["db"] = attach("db")
    check_policy
    run(ON_MANAGER, loading([]), "the policy was not removed")
    check_pings
    must_connect("job", OPEN)
    passed("after a reboot n2 is back by itself, with its policy")
  end

  def passed(text)
    @machine.ui.info("ok: #{text}")
  end

  def machine(pod)
    @machine.env.machine(PODS[pod], @machine.provider_name)
  end

  # Runs the lines as root on the pod's machine, and returns their output.
  def run(pod, lines, failure)
    said = Hash.new { |texts, stream| texts[stream] = +"" }
    code = machine(pod).communicate.sudo("bash -ec #{Shellwords.escape(lines)}",
                                         error_check: false) { |to, text| said[to] << text }
    raise Failed, why: "on #{PODS[pod]}, #{failure}\n#{said.values.join}" unless code&.zero?

    said[:stdout]
  end

  def retrying(command)
    "SECONDS=0; until #{command}; do [ $SECONDS -lt #{WAIT_S} ]; sleep 1; done\n"
  end

  def removing(pod)
    "ip netns pids test-#{pod} | xargs -r kill; weftctl detach test-#{pod}; " \
      "ip netns del test-#{pod}"
  end

  def loading(policies)
    list = JSON.generate(apiVersion: "v1", kind: "List", items: policies)
    "echo '#{list}' >/run/weft-test.json && weftctl policy apply --prune --yes /run/weft-test.json"
  end

  # Returns the pod's address. Each pod accepts connections on both ports.
  def attach(pod)
    run(pod, <<~END, "the pod #{pod} was not attached")[%r{inet (\S+)/32}, 1]
      weftctl status --wait #{WAIT_S} >&2
      [ ! -e /run/netns/test-#{pod} ] || { #{removing(pod)}; }
      ip netns add test-#{pod}
      weftctl attach test-#{pod} --namespace test --label app=#{pod} >&2
      setsid -f ip netns exec test-#{pod} systemd-socket-activate --accept \\
        -l 0.0.0.0:#{OPEN} -l 0.0.0.0:#{CLOSED} true </dev/null >/dev/null 2>&1
      ip -n test-#{pod} -4 -o addr show eth0
    END
  end

  def check_pings
    PODS.each_key do |pod|
      pings = (@addresses.values - [@addresses[pod]]).map do |address|
        retrying("ip netns exec test-#{pod} ping -q -c 1 -W 5 #{address}")
      end
      run(pod, pings.join, "the pod #{pod} does not reach the others")
    end
  end

  def connecting(pod, port)
    "ip netns exec test-#{pod} timeout 5 bash -c ': </dev/tcp/#{@addresses['db']}/#{port}'"
  end

  def must_connect(pod, port)
    run(pod, retrying(connecting(pod, port)), "#{pod} cannot connect to db's port #{port}")
  end

  def check_policy
    must_connect("web", OPEN)
    { "job" => OPEN, "web" => CLOSED }.each do |pod, port|
      run(pod, "! #{connecting(pod, port)}", "the policy lets #{pod} connect to db's port #{port}")
    end
  end

  # Reboots from inside the machine, because `vagrant reload` would reconfigure its network.
  def reboot(target)
    ssh = target.communicate
    ssh.sudo("touch /run/weft-test.old; systemd-run --on-active=1 systemctl reboot")
    deadline = Time.now + target.config.vm.boot_timeout
    until rebooted?(ssh)
      raise Failed, why: "#{target.name} is not back from its reboot" if Time.now > deadline

      sleep 5
    end
  end

  def rebooted?(ssh)
    ssh.ready? && ssh.test("test ! -e /run/weft-test.old && test ! -e /run/nologin")
  rescue Vagrant::Errors::VagrantError, Net::SSH::Exception, IOError, SystemCallError
    false # the reboot has closed the SSH connection
  end

  def clean
    PODS.each_key do |pod|
      ssh = machine(pod).communicate
      lines = [removing(pod), (loading([]) if pod == ON_MANAGER)].compact.join("; ")
      ssh.sudo(lines, error_check: false) if ssh.ready?
    end
  end
end
