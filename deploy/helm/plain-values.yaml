# With these values, the chart is deploy/kubernetes/dcache.yaml. `npm run manifests` writes that file.
eviction: ''
standardLabels: false
auth:
  existingSecret: dcache
