// A backup::Bucket on a server that speaks S3. Its calls block the thread.
//
// Each object is one request: sorted files have about 32 MiB, and S3 takes 5 GB without a multipart upload.
#pragma once

#include <memory>

#include "core/backup/bucket.h"

namespace mneme::cmd {

// Reads the variables AWS_*, and sends nothing yet. A request that fails for a transient reason is repeated for
// `retry_timeout`, with growing pauses.
Result<std::unique_ptr<backup::Bucket>> open_s3_bucket(std::string_view url, Duration retry_timeout);

}  // namespace mneme::cmd
