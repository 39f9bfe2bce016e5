-- strake's hooks for Slurm's burst_buffer/lua plugin. Put this file beside slurm.conf.
-- Each hook runs one `strake slurm` command; see docs/guides/slurm.md.
--
-- Only a job's ID and the paths of its files are passed to the shell. All come from Slurm.
-- Releases of Slurm differ in the further arguments of the hooks, which are not used.

-- It must lead to strake, squeue and scontrol.
local path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

local function quote(text)
  return "'" .. text:gsub("'", "'\\''") .. "'"
end

local function command(words)
  return "PATH=" .. quote(path) .. " strake slurm " .. words
end

-- Returns the hook's result and, after a failure, strake's message on one line.
local function run(words, argument)
  -- The pipes of Lua 5.1 do not report an exit status.
  local pipe, problem = io.popen(command(words) .. " -- " .. quote(argument) .. " 2>&1 >/dev/null; echo \"status $?\"")
  if not pipe then
    return slurm.ERROR, problem
  end
  local message, status = (pipe:read("*a") or ""):match("^(.-)%s*status (%d+)%s*$")
  pipe:close()
  if status == "0" then
    return slurm.SUCCESS
  end
  return slurm.ERROR, ((message or "strake was killed"):gsub("%s*\n%s*", "; "))
end

-- slurmctld waits for the next three hooks, so they do not wait for the cell.

function slurm_bb_job_process(job_script)
  return run("check", job_script)
end

-- Slurm calls this at startup and every 30 s. The cell admits jobs, so there are no pools.
function slurm_bb_pools()
  os.execute(command("sync") .. " </dev/null >/dev/null &")
  return slurm.SUCCESS
end

-- Tells the task prolog that the job must not run without its storage.
function slurm_bb_paths(job_id, _, path_file)
  local file, problem = io.open(path_file, "w")
  if not file then -- from 24.11 on, Slurm creates the directory only for the last task of an array
    os.execute("umask 077; PATH=" .. quote(path) .. " mkdir -p -- " .. quote(path_file:match("^(.*)/")))
    file, problem = io.open(path_file, "w")
  end
  if not (file and file:write("STRAKE_SLURM_JOB=", job_id, "\n") and file:close()) then
    return slurm.ERROR, problem or "cannot write " .. path_file
  end
  return slurm.SUCCESS
end

-- The other hooks run in the background. slurmctld starts such a hook before it begins to wait for it.
-- On a busy machine it can therefore miss the end of a short one, and the job then never continues.
local function delayed(hook)
  return function(...)
    os.execute("PATH=" .. quote(path) .. " sleep 0.5")
    return hook(...)
  end
end

slurm_bb_data_in = delayed(function(job_id)
  return run("stage-in", job_id)
end)

slurm_bb_pre_run = delayed(function(job_id)
  return run("pre-run", job_id)
end)

slurm_bb_job_teardown = delayed(function(job_id, _, hurry)
  return run(hurry == "true" and "teardown --yes --hurry" or "teardown --yes", job_id)
end)

slurm_bb_get_status = delayed(function()
  return slurm.SUCCESS, "See `squeue -O JobID,Reason,Admin_Comment:100` and `strake reserve ls`.\n"
end)

local nothing = delayed(function()
  return slurm.SUCCESS
end)

slurm_bb_setup = nothing
slurm_bb_test_data_in = nothing
slurm_bb_real_size = nothing
slurm_bb_post_run = nothing
slurm_bb_data_out = nothing
slurm_bb_test_data_out = nothing
