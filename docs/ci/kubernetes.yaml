# Kubernetes: simulates 20,000 seeds in 8 pods. Push the image of script/release, which has the archive's program, to
# your registry. Then replace its name here, and that of the volume claim. All pods must be able to write to the volume
# (ReadWriteMany), as user 6399. When the job has ended, join the results in its folder:
#
#   mneme sim --merge .
apiVersion: batch/v1
kind: Job
metadata:
  name: mneme-sim
spec:
  completionMode: Indexed
  completions: 8  # the same number as in --shard, because a pod knows only its own index
  parallelism: 8
  backoffLimitPerIndex: 0  # a seed that fails would fail again; needs Kubernetes 1.29
  template:
    spec:
      restartPolicy: Never
      securityContext: {fsGroup: 6399}
      containers:
        - name: mneme
          image: registry.example/mneme:0.2.0
          workingDir: /results
          # Without --jobs or a CPU limit, a pod starts a process for each core of its node.
          command:
            - sh
            - -c
            - |
              mneme sim --seeds 1..20000 --shard /8 --keep-going --json --jobs 4 \
                --out . > $JOB_COMPLETION_INDEX.json
          resources:
            requests: {cpu: 4, memory: 1Gi}
          volumeMounts:
            - {name: results, mountPath: /results}
      volumes:
        - name: results
          persistentVolumeClaim: {claimName: mneme-results}
