"""The node of the test's Kubernetes: containerd, the kubelet, kube-proxy and CoreDNS, and volumes for claims."""

import json
import shutil
from pathlib import Path

from images import load
from kubernetes import GATEWAY, Kubernetes, Object
from steps import answers, run, until

NODE = "node"
ZONE = "zone-a"
POD_NETWORK = "10.77.0.0/16"
PAUSE_IMAGE = "localhost/pause:tests"
CONTAINERD_SOCKET = Path("/run/containerd/containerd.sock")
VOLUMES = 48


def write_json(file: Path, content: Object) -> Path:
    file.parent.mkdir(exist_ok=True)
    file.write_text(json.dumps(content))
    return file


def start_containerd(kubernetes: Kubernetes) -> None:
    """Starts containerd, which connects pods to the bridge `pods`."""
    directory = kubernetes.directory
    addresses = {"type": "host-local", "ranges": [[{"subnet": POD_NETWORK, "gateway": GATEWAY}]]}
    bridge = {"type": "bridge", "bridge": "pods", "ipam": addresses | {"routes": [{"dst": "0.0.0.0/0"}]}}
    write_json(directory / "cni/pods.conflist", {"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge]})
    plugins = Path(shutil.which("cnitool")).parents[1] / "lib/cni"
    (directory / "containerd.toml").write_text(f"""
        version = 2
        root = "{directory}/containerd"
        disabled_plugins = ["io.containerd.internal.v1.opt"]
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "{PAUSE_IMAGE}"
        restrict_oom_score_adj = true  # Lowering the score needs CAP_SYS_RESOURCE, which a sandbox may lack.
        disable_apparmor = true  # Its profile would be loaded for the whole machine.
        cni = {{bin_dir = "{plugins}", conf_dir = "{directory}/cni"}}
    """)
    kubernetes.keep("containerd", "--config=containerd.toml")
    until("containerd listens", CONTAINERD_SOCKET.exists)
    # With SIGCHLD ignored, orphans are reaped, as they are by the real pause container.
    pause = ["/usr/bin/env", "--ignore-signal=CHLD", "/usr/bin/sleep", "infinity"]
    load(PAUSE_IMAGE, Path("/usr/bin/env"), {"Entrypoint": pause}, Path(shutil.which("sleep")))


def start_kubelet(kubernetes: Kubernetes) -> None:
    configuration = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"},
        "clusterDNS": [GATEWAY],
        "clusterDomain": "cluster.local",
        "resolvConf": "",
        "containerRuntimeEndpoint": f"unix://{CONTAINERD_SOCKET}",
        "volumePluginDir": str(kubernetes.directory / "volume-plugins"),
        # Fail, instead of changing a sysctl that `isolate` does not mask.
        "protectKernelDefaults": True,
        "oomScoreAdj": 0,
        "failSwapOn": False,
        # Other tests use the same memory and disk, and must not cause evictions.
        "evictionHard": {"memory.available": "0%"},
        "imageGCHighThresholdPercent": 100,
        "localStorageCapacityIsolation": False,
    }
    kubernetes.keep(
        "kubelet",
        f"--config={write_json(kubernetes.directory / 'kubelet.json', configuration)}",
        f"--kubeconfig={kubernetes.kubeconfig}",
        f"--root-dir={kubernetes.directory}/kubelet",
        f"--hostname-override={NODE}",
        f"--node-ip={GATEWAY}",
        f"--node-labels=topology.kubernetes.io/zone={ZONE}",
    )


def start_network(kubernetes: Kubernetes) -> None:
    """Starts kube-proxy and CoreDNS, which knows only the names of Services."""
    kubernetes.keep(
        "kube-proxy",
        f"--kubeconfig={kubernetes.kubeconfig}",
        f"--hostname-override={NODE}",
        "--oom-score-adj=0",
        # The size of the connection table is a setting of the whole machine. 0 leaves it unchanged.
        "--conntrack-max-per-core=0",
    )
    zone = f"kubernetes cluster.local {{\nkubeconfig {kubernetes.kubeconfig} tests\n}}"
    (kubernetes.directory / "Corefile").write_text(f". {{\nbind {GATEWAY}\n{zone}\n}}\n")
    kubernetes.keep("coredns")
    until("CoreDNS listens", lambda: answers(GATEWAY, 53))


def create_volumes(kubernetes: Kubernetes) -> None:
    """Creates empty local volumes. None is used for a second claim."""
    storage_class = {
        "metadata": {"name": "disks", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        "provisioner": "kubernetes.io/no-provisioner",
        "allowVolumeExpansion": True,
    }
    kubernetes.ask("POST", "/apis/storage.k8s.io/v1/storageclasses", storage_class)
    on_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [NODE]}]}
    for number in range(VOLUMES):
        directory = kubernetes.directory / "volumes" / f"disk-{number}"
        directory.mkdir(parents=True)
        volume = {
            "capacity": {"storage": "100Gi"},
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "disks",
            "local": {"path": str(directory)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [on_node]}},
        }
        kubernetes.ask("POST", "/api/v1/persistentvolumes", {"metadata": {"name": directory.name}, "spec": volume})


def start_node(kubernetes: Kubernetes) -> None:
    start_containerd(kubernetes)
    start_kubelet(kubernetes)
    create_volumes(kubernetes)
    until("the kubelet has registered its node", lambda: kubernetes.list("/api/v1/nodes"))
    start_network(kubernetes)
    run("kubectl", "wait", "--for=condition=Ready", "--timeout=180s", f"node/{NODE}")
