apiVersion: v2
name: dcache
description: A replicated cache that speaks Redis, HTTP and gRPC
type: application
version: 0.15.0
appVersion: 0.15.0
kubeVersion: '>=1.21.0-0'
keywords: [cache, redis, raft]
annotations:
  licenses: Apache-2.0
