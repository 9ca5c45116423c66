import DashboardServer
import Reports

extension Route {
    private struct JobList: Report {
        let jobs: [JobReport]
    }

    private static let jobID = Parameter("id", "Job", .text(.any))
    private static let jobWait = Parameter(
        "wait", "Wait", .integer(0...30), help: "The most seconds to wait for the job's end.")

    static let jobs: [Route] = [
        .get("/api/jobs", "List the jobs of the cluster, newest first") { call in
            JobList(jobs: await JobAdvice.add(to: call.site.jobs.all(for: Requester(call.session)), for: call))
        },
        .get("/api/job", "Show a job", [jobID, jobWait.optional]) { call in
            let job = try await call.site.jobs.job(
                call.arguments.required("id"), for: Requester(call.session),
                waiting: .seconds(call.arguments.integer("wait") ?? 0))
            return await JobAdvice.add(to: [job], for: call)[0]
        },
        Route(
            method: "POST", path: "/api/job/cancel", summary: "Cancel a job",
            description: "Interrupts its command, as Ctrl-C does. That does not undo the change.", parameters: [jobID],
            reply: JobReport.self,
            handler: .loggedIn { call in
                let job = try await call.site.jobs.cancel(call.arguments.required("id"), for: Requester(call.session))
                return WebResponse(body: job.report.json())
            }),
    ]
}
