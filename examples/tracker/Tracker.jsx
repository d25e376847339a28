// Each query names a route and its topics. Every table that the route reads must publish to one of them.

import { SkeinClient } from "@skein-mesh/client"
import { useQuery } from "@skein-mesh/client/react"

const url = location.protocol === "https:" ? `wss://${location.host}/socket` : `ws://${location.hostname}:4000/socket`
export const client = new SkeinClient(url, { getToken: "/api/token" })
client.connect()

const describe = (task) => `${task.title}: ${task.done ? "done" : "open"}, ${task.assignee_name ?? "unassigned"}`

function Live({ topics, load, children }) {
  const { data, status, error } = useQuery(client, topics, { load })
  if (error?.status === 404) return <p>You have no such project</p>
  return <section>{data && children(data)} {status !== "current" && <em>{error?.reason ?? status}</em>}</section>
}

export const Project = ({ id }) => (
  <Live topics={[`project:${id}`, "users"]} load={`/api/projects/${id}`}>
    {({ name, open, tasks }) => <>
      <h1>{name}: {open} open</h1>
      <ul>{tasks.map((task) => <li key={task.id}>{describe(task)}</li>)}</ul>
    </>}
  </Live>
)

export const Task = ({ projectId, id }) => (
  <Live topics={[`project:${projectId}`, "users"]} load={`/api/projects/${projectId}/tasks/${id}`}>
    {({ task }) => <p>{task ? describe(task) : "This task is gone"}</p>}
  </Live>
)

export const MyTasks = ({ userId }) => (
  <Live topics={`user:${userId}`} load="/api/my-tasks">{({ open }) => <p>My tasks: {open}</p>}</Live>
)
