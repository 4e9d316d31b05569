# With these values, the chart is deploy/kubernetes/dcache.yaml. `npm run manifests` writes that file.
eviction: none
applyMaxBytes: false
standardLabels: false
auth:
  existingSecret: dcache
