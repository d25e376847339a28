/// The lines between a test in tests/clients and a program in this folder.
library;

import 'dart:async';
import 'dart:convert';

import 'io.dart' if (dart.library.js_interop) 'web.dart';

export 'io.dart' if (dart.library.js_interop) 'web.dart' show openStore;

/// A command, an event or a payload.
typedef Fields = Map<String, Object?>;

final _requests = <int, Completer<Object?>>{};
var _lastRequest = 0;

/// Passes each command to the app that it names, or creates one.
void serve(List<String> features, App Function(Fields command) create) {
  final apps = <Object?, App>{};
  readLines((line) {
    switch (jsonDecode(line) as Fields) {
      case {
        'do': 'answer',
        'request': final int request,
        'error': final String error,
      }:
        _requests.remove(request)?.completeError(Exception(error));
      case {'do': 'answer', 'request': final int request} && final command:
        _requests.remove(request)?.complete(command['value']);
      case {'do': 'create'} && final command:
        apps[command['client']] = create(command);
      case final command:
        apps[command['client']]?.perform(command);
    }
  });
  print(jsonEncode({'event': 'ready', 'features': features}));
}

/// One user of the package, whose backend is the test.
abstract class App {
  App(Fields command) : _name = command['client'];

  final Object? _name;

  void perform(Fields command);

  void report(String event, [Fields fields = const {}]) =>
      print(jsonEncode({'event': event, 'client': _name, ...fields}));

  /// Reports an event, and waits for the test's answer.
  Future<Object?> ask(String event, [Fields fields = const {}]) {
    report(event, {'request': ++_lastRequest, ...fields});
    return (_requests[_lastRequest] = Completer()).future;
  }
}
