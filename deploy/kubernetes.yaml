# Runs a simulated campaign in 16 pods. After the Job ends, run this in any pod that mounts the volume:
#   rashomon merge /results
apiVersion: batch/v1
kind: Job
metadata:
  name: rashomon
spec:
  completions: 16
  parallelism: 8
  completionMode: Indexed
  backoffLimitPerIndex: 2 # retry infrastructure failures
  maxFailedIndexes: 16 # a violation in one shard must not stop the others
  podFailurePolicy:
    rules:
      - action: FailIndex # do not retry a violation, usage error, UNKNOWN verdict or internal error
        onExitCodes: { containerName: rashomon, operator: In, values: [1, 2, 3, 70] }
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: rashomon
          image: OWNER/rashomon:latest # any image with the binary
          command: [rashomon, campaign, --sim, --store, "raft,paxos", --workload, all, --seeds, 1..10000]
          args: [--shard, auto/16, --out, /results]
          volumeMounts: [{ name: results, mountPath: /results }]
      volumes: [{ name: results, persistentVolumeClaim: { claimName: rashomon-results } }]
