/// A client for Skein that loses no message in either direction, or reports
/// that it did.
///
/// Start with [SkeinClient].
library;

import 'src/client.dart';

export 'src/client.dart' show Refusals, SkeinClient;
export 'src/exceptions.dart';
export 'src/inbox.dart' show Message;
export 'src/outgoing.dart' show Outgoing;
export 'src/presence.dart' show PresenceList;
export 'src/screen.dart' show Discarding, SkeinChannel, SkeinChannelLoading;
export 'src/states.dart';
export 'src/store.dart' show Store;
