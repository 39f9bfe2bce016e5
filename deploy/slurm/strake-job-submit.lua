-- strake's hook for Slurm's job_submit/lua plugin. Link job_submit.lua to this file. If you have
-- one already, load this file at its top with dofile, and call strake_job_submit from your hook.

-- Slurm would run --bb='dataset=NAME@TAG' as a line of the script, and give the job no storage.
function strake_job_submit(job)
  local text = (job.burst_buffer or ""):gsub("^%s*#?%s*[Ss][Tt][Rr][Aa][Kk][Ee]%s", "")
  if text:match("^%s*[^%s#]") then
    job.burst_buffer = "#STRAKE " .. text
  end
  return slurm.SUCCESS
end

slurm_job_submit = strake_job_submit

function slurm_job_modify()
  return slurm.SUCCESS
end
