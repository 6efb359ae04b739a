apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
# Only the programs of the cluster reach kubelet.
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
clusterDNS: [10.244.0.1]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: /run/plugins
# kubelet fails instead of writing a kernel setting.
protectKernelDefaults: true
oomScoreAdj: 0
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
enforceNodeAllocatable: []
# A disk that is nearly full removes neither pods nor images.
localStorageCapacityIsolation: false
evictionHard: { memory.available: 100Mi }
imageGCHighThresholdPercent: 100
