#!/bin/bash
# Slurm: simulates 20,000 seeds in 8 tasks, and joins the results. Run this in an empty folder that all machines share:
#
#   MNEME_ARCHIVE=URL-or-path bash slurm.sh
set -euo pipefail
export MNEME_SIM_SCENARIO=${MNEME_SIM_SCENARIO:-kv}  # or your scenario file or Compose file

mkdir -p mneme results
case ${MNEME_ARCHIVE:?must be the URL or the path of the archive} in
  *://*) curl -fsSL -o mneme/archive.tar.gz "$MNEME_ARCHIVE" ;;
  *) cp "$MNEME_ARCHIVE" mneme/archive.tar.gz ;;
esac
tar -xzf mneme/archive.tar.gz -C mneme --strip-components=1
export PATH=$PWD/mneme/bin:$PATH

# The array tells each task its part of the seeds. Without --jobs, a task starts a process for each core of the machine
# if Slurm does not bind tasks to cores.
job=$(sbatch --parsable --job-name=mneme-sim --array=0-7 --cpus-per-task=16 --mem=2G <<'END'
#!/bin/sh
mneme sim --seeds 1..20000 --keep-going --json --jobs "$SLURM_CPUS_PER_TASK" \
  --out results > results/"$SLURM_ARRAY_TASK_ID".json
END
)
sbatch --job-name=mneme-join --dependency="afterany:${job%%;*}" --wrap "mneme sim --merge results"
