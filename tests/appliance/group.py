"""The machines, as an autoscaling group of AWS has them: it begins and ends them, and waits at both for their server."""

import threading
import time
import traceback
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from balancer import DEREGISTRATION_LAG, REGISTRATION_LAG, Balancer
from machine import Machine

LAUNCHING, TERMINATING = "autoscaling:EC2_INSTANCE_LAUNCHING", "autoscaling:EC2_INSTANCE_TERMINATING"
# Seconds until a machine that does not end by itself is switched off.
SHUTDOWN = 120


@dataclass
class Instance:
    machine: Machine
    # Which of the templates that the group had it was made from.
    template: int
    # At which hook the group waits, until when, and what it has been told there.
    waits_at: str | None = None
    until: float = 0
    told: str | None = None
    ends: bool = False
    # Whether its hooks open only after the server's first answer, as they may on AWS, and whether the current hook is open.
    late: bool = False
    is_open: bool = True
    # When it was put in service or told to end. The load balancer follows later.
    changed: float = 0
    gets_clients: bool = False
    began: float = field(default_factory=time.monotonic)

    @property
    def serves(self) -> bool:
        return not self.waits_at and not self.ends


class Group:
    """`planned` is the group as the module has it, `launch` begins a machine in a zone."""

    def __init__(self, planned: dict[str, Any], zones: list[str], launch: Callable[[str], Machine], balancer: Balancer) -> None:
        assert planned["health_check_type"] == "EC2"
        assert planned["instance_maintenance_policy"][0]["min_healthy_percentage"] == 100
        self.name, self.zones, self.launch, self.balancer = planned["name"], zones, launch, balancer
        self.hooks = {hook["lifecycle_transition"]: hook for hook in planned["initial_lifecycle_hook"]}
        self.wanted = planned["min_size"]
        self.warmup = planned["default_instance_warmup"]
        # How long a second of the load balancer's lags, its deregistration delay and the warm-up lasts here.
        self.time_scale = 0.0
        # The machines that refused clients while the load balancer still sent them.
        self.left_early: list[str] = []
        self.template = 1
        self.instances: list[Instance] = []
        # What servers are told instead of an answer.
        self.refusal: str | None = None
        # How few have served at any time since somebody set this.
        self.fewest = 0
        self.launched = 0
        # The transitions at which a server has answered a hook that opened late.
        self.answered_late: set[str] = set()
        self.lock = threading.RLock()
        threading.Thread(target=self.work, daemon=True).start()

    def work(self) -> None:
        while True:
            try:
                with self.lock:
                    self.look()
            except Exception:
                traceback.print_exc()
            time.sleep(0.2)

    def look(self) -> None:
        for instance in self.instances[:]:
            if not instance.machine.is_there:
                self.forget(instance)
                continue
            self.update_balancer(instance)
            if instance.waits_at:
                self.go_on(instance)
            elif instance.ends and time.monotonic() > instance.until:
                instance.machine.kill()
        self.fewest = min(self.fewest, len(self.machines()))
        there = [instance for instance in self.instances if not instance.ends]
        old = [instance for instance in there if instance.template != self.template]
        surplus = len(there) - self.wanted
        for _ in range(-surplus):
            self.begin()
        if surplus > 0 and all(instance.serves and self.has_lasted(instance, self.warmup) for instance in there):
            for instance in sorted(there, key=self.rank)[:surplus]:
                self.end(instance)
        # New before old, one at a time.
        elif surplus == 0 and old and all(instance.serves for instance in self.instances):
            self.begin()

    def has_lasted(self, instance: Instance, seconds: float) -> bool:
        return time.monotonic() >= instance.changed + seconds * self.time_scale

    def update_balancer(self, instance: Instance) -> None:
        if instance.serves and not instance.gets_clients and self.has_lasted(instance, REGISTRATION_LAG):
            instance.gets_clients = True
            self.balancer.add(instance.machine)
        elif instance.ends and instance.gets_clients and self.has_lasted(instance, DEREGISTRATION_LAG):
            instance.gets_clients = False
            if not self.balancer.reaches(instance.machine):
                self.left_early.append(instance.machine.name)
            self.balancer.take_out(instance.machine)

    def rank(self, instance: Instance) -> tuple[bool, int, float]:
        """Who ends first: of an old template, in the zone with most machines, the oldest."""
        zones = Counter(other.machine.zone for other in self.instances if not other.ends)
        return (instance.template == self.template, -zones[instance.machine.zone], instance.began)

    def begin(self) -> None:
        zones = Counter(instance.machine.zone for instance in self.instances if not instance.ends)
        machine = self.launch(min(self.zones, key=lambda zone: (zones[zone], zone)))
        self.launched += 1
        instance = Instance(machine, self.template, late=self.launched % 3 != 0)
        self.wait(instance, LAUNCHING)
        self.instances.append(instance)

    def end(self, instance: Instance) -> None:
        instance.ends, instance.changed = True, time.monotonic()
        self.wait(instance, TERMINATING)

    def wait(self, instance: Instance, transition: str) -> None:
        instance.waits_at, instance.told, instance.is_open = transition, None, not instance.late
        instance.until = time.monotonic() + self.hooks[transition]["heartbeat_timeout"]

    def go_on(self, instance: Instance) -> None:
        """Does what the server has said, or what stands for no answer."""
        transition = instance.waits_at
        assert transition
        result = instance.told or (self.hooks[transition]["default_result"] if time.monotonic() > instance.until else None)
        if result is None:
            return
        if transition == LAUNCHING and result == "CONTINUE":
            instance.waits_at, instance.changed = None, time.monotonic()
        elif transition == LAUNCHING:
            self.forget(instance)
        else:
            instance.waits_at, instance.until = None, time.monotonic() + SHUTDOWN
            instance.machine.press_button()

    def lose_patience(self) -> None:
        """The time is over of all machines that have not said that they serve."""
        for instance in self.instances[:]:
            if instance.waits_at == LAUNCHING:
                instance.until = 0

    def forget(self, instance: Instance) -> None:
        self.instances.remove(instance)
        if instance.ends and instance.gets_clients:
            self.left_early.append(instance.machine.name)
        self.balancer.forget(instance.machine)
        instance.machine.remove()

    def hook(self, form: dict[str, str]) -> str | None:
        """What a server says to a hook, and what is wrong with that."""
        if self.refusal:
            return self.refusal
        with self.lock:
            found = [one for one in self.instances if one.machine.name == form["InstanceId"]]
            waits_at = found[0].waits_at if found else None
            asked = (form["AutoScalingGroupName"], form["LifecycleHookName"])
            no_action = f"No active Lifecycle Action found with instance ID {form['InstanceId']}"
            completes = form["Action"] == "CompleteLifecycleAction"
            if not waits_at or asked != (self.name, self.hooks[waits_at]["name"]):
                return no_action
            if waits_at == TERMINATING and not self.has_lasted(found[0], self.balancer.deregistration_delay):
                return no_action
            if not found[0].is_open:
                found[0].is_open = completes or waits_at == TERMINATING
                return no_action
            if completes:
                found[0].told = form["LifecycleActionResult"]
                if found[0].late:
                    self.answered_late.add(waits_at)
            else:
                found[0].until = time.monotonic() + self.hooks[waits_at]["heartbeat_timeout"]
            return None

    def state(self, address: str) -> dict[str, str] | None:
        """What a machine's own data says of its group."""
        for instance in self.instances[:]:
            if instance.machine.address == address:
                wanted = "Terminated" if instance.ends else "InService"
                return {"instance-id": instance.machine.name, "autoscaling/target-lifecycle-state": wanted}
        return None

    def close(self) -> None:
        """Removes all machines; none begins any more."""
        self.lock.acquire()
        for instance in self.instances:
            instance.machine.remove()

    def machines(self) -> list[Machine]:
        """Those that serve, and get clients from the load balancer."""
        return [instance.machine for instance in self.instances[:] if instance.serves and instance.gets_clients]

    def settled(self) -> list[Machine] | None:
        """All machines, once there are as many as wanted, of today's template, and all serve."""
        with self.lock:
            fine = all(one.serves and one.gets_clients and one.template == self.template for one in self.instances)
            return [one.machine for one in self.instances] if fine and len(self.instances) == self.wanted else None
