# The routes that the page fetches in the background. Only token concerns Skein.
class ApiController < ApplicationController
  # Rails would send the session cookie with each response, and a slow one could undo a logout.
  prepend_before_action { request.session_options[:skip] = true }
  before_action { head :unauthorized unless current_user }

  def token
    claims = { sub: current_user.id.to_s, projects: current_user.projects.ids.sort, exp: 10.minutes.from_now.to_i }
    render json: { token: JWT.encode(claims, Rails.root.join("token.key").read.strip, "HS256") }
  end

  def project
    render json: project_data
  end

  def task
    render json: { task: rows(own_project.tasks.where(id: params[:id])).first }
  end

  def my_tasks
    render json: { open: Task.where(assignee: current_user, project: current_user.projects, done: [false, nil]).count }
  end

  private

  def own_project
    current_user.projects.find(params[:project_id])
  end

  def project_data
    tasks = own_project.tasks.where(done: [false, nil])
    { name: own_project.name, open: tasks.count, tasks: rows(tasks.order(id: :desc).limit(10)) }
  end

  def rows(tasks)
    tasks.includes(:assignee).map { |task| task.slice(:id, :title, :done).merge(assignee_name: task.assignee&.name) }
  end
end
